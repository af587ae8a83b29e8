"""Policies that count distinct IDs or a peak."""

import asyncio
from typing import Any, Literal

import flask
import pytest
from test_middleware import KINDS, Site

import raftally.flask
from raftally import AsyncClient, Client, Refused

pytestmark = pytest.mark.anyio

Measure = Literal["distinct", "peak"]
MEASURES = pytest.mark.parametrize("measure", ["distinct", "peak"])
COSTS = pytest.mark.parametrize("cost", [0, 1])


def create_policy(client: Client, name: str, measure: Measure) -> str:
    client.put_policy(f"m-{name}", max=2, per="month", measure=measure)
    return f"m-{name}"


async def test_concurrent_logins_count_each_user_once(
    client: Client, aclient: AsyncClient, name: str
) -> None:
    policy = create_policy(client, name, "distinct")
    results = await asyncio.gather(*(aclient.limit(policy, "acme", event=id) for id in ["ada", "bob"] * 20))
    assert {(result["allowed"], result["measure"]) for result in results} == {(True, "distinct")}
    assert [client.limit(policy, "acme", event=id)["allowed"] for id in ["eve", "ada"]] == [False, True]


def test_put_policy_keeps_an_omitted_measure(client: Client, name: str) -> None:
    policy = create_policy(client, name, "peak")
    assert client.put_policy(policy, max=9, per="month")["measure"] == "peak"
    results = [client.limit(policy, "acme", cost=cost, event=f"r{cost}") for cost in [4, 3, 8]]
    assert [result["used"] for result in results] == [4, 4, 8]


@MEASURES
def test_a_reservation_is_refused(client: Client, name: str, measure: Measure) -> None:
    policy = create_policy(client, name, measure)
    with pytest.raises(Refused, match="POLICY_CONFLICT"), client.reserve("acme", {policy: 1}):
        pass


@KINDS
@MEASURES
@COSTS
async def test_asgi_refuses_a_measure(
    client: Client, aclient: AsyncClient, name: str, kind: str, measure: Measure, cost: int
) -> None:
    policy = create_policy(client, name, measure)
    site = Site(aclient, kind, policy=["api", policy], fail="open", cost=cost)
    for customer in [name, "later"]:
        with pytest.raises(Refused, match="POLICY_CONFLICT"):
            await site.get(customer)
        assert client.limit(policy, customer, cost=0)["used"] == 0


def create_site(client: Client, policy: str, **options: Any) -> Any:
    app = flask.Flask("site")
    app.testing = True
    limit = raftally.flask.rate_limit(
        client, policy=policy, subject=lambda request: request.args["customer"], timeout=30, **options
    )
    app.get("/")(limit(lambda: "hello"))
    return app.test_client()


@MEASURES
@COSTS
def test_a_threaded_server_refuses_a_measure(client: Client, name: str, measure: Measure, cost: int) -> None:
    policy = create_policy(client, name, measure)
    site = create_site(client, policy, fail="open", cost=cost)
    for customer in ["first", "later"]:
        with pytest.raises(Refused, match="POLICY_CONFLICT"):
            site.get(f"/?customer={customer}")
        assert client.limit(policy, customer, cost=0)["used"] == 0


def test_requests_are_served_once_the_policy_is_replaced(client: Client, name: str) -> None:
    policy = create_policy(client, name, "peak")
    site = create_site(client, policy)
    with pytest.raises(Refused, match="POLICY_CONFLICT"):
        site.get("/?customer=acme")
    client.delete_policy(policy)
    client.put_policy(policy, max=2, window="1h")
    assert site.get("/?customer=acme").status_code == 200
