"""The middleware with labels and budgets."""

import asyncio
from collections import Counter
from typing import Annotated, Any
from urllib.parse import parse_qsl

import flask
import httpx
import pytest
from fastapi import Depends, FastAPI, Header, Response
from faults import Network, until
from test_middleware import KINDS, Site

import raftally.flask
from raftally import AsyncClient, Client, Refused, Unavailable
from raftally._budget_allowances import BudgetAllowances
from raftally.fastapi import rate_limit

pytestmark = pytest.mark.anyio

K1, K2 = "project=web&key=k1", "project=web&key=k2"


def read_labels(scope: Any) -> dict[str, str]:
    return dict(parse_qsl(scope["query_string"].decode(), keep_blank_values=True))


class Shop:
    """The subject acme has a quota of 10 a day. The query has the labels."""

    def __init__(self, client: Client, aclient: AsyncClient, policy: str) -> None:
        self.client, self._aclient, self.policy = client, aclient, policy
        # A slow cluster responds only to long probes.
        self.is_down = self.is_slow = False
        self.results: list[Any] = []
        client.put_policy(policy, max=10, per="day", labels=["project", "key"])

    def open(self, budgets: dict[str, int], kind: str = "middleware", **options: Any) -> None:
        for name, amount in budgets.items():
            self.client.put_budget(self.policy, "acme", name, max=amount)
        self.site = Site(self._aclient, kind, **{"policy": self.policy, "labels": read_labels, **options})

    async def get(self, query: str, subject: str = "acme") -> httpx.Response:
        return await self.site.get(subject, f"/?{query}")

    async def serve(self, count: int, query: str) -> int:
        """Returns how many requests were served. `#` in the query is the request's number."""
        statuses = [(await self.get(query.replace("#", str(n)))).status_code for n in range(count)]
        assert {*statuses} <= {200, 429}
        return statuses.count(200)


@pytest.fixture
def shop(client: Client, aclient: AsyncClient, name: str, monkeypatch: pytest.MonkeyPatch) -> Shop:
    shop, limit = Shop(client, aclient, name), aclient.limit

    async def fail_at_once(**fields: Any) -> Any:
        if shop.is_down or (shop.is_slow and fields["cost"] > 0):
            raise Unavailable("UNREACHABLE", "down")
        return await limit(**fields)

    monkeypatch.setattr(aclient, "limit", fail_at_once)
    return shop


@KINDS
async def test_refuses_a_spent_key_and_serves_another(shop: Shop, kind: str) -> None:
    shop.open({"key=k1": 1}, kind)
    responses = [await shop.get(query) for query in (K1, K1, K2)]
    assert [response.status_code for response in responses] == [200, 429, 200]
    assert [response.headers["RateLimit"].split(";")[1] for response in responses] == ["r=0", "r=0", "r=8"]


async def test_takes_the_labels_from_a_dependency(shop: Shop, aclient: AsyncClient) -> None:
    def find_labels(key: Annotated[int, Header()]) -> dict[str, int | None]:
        return {"project": None, "key": key}

    shop.open({"key=7": 1})
    limit = rate_limit(
        aclient, policy=shop.policy, subject=lambda _: "acme", labels=Depends(find_labels), timeout=30
    )
    app = FastAPI(dependencies=[limit])
    app.get("/")(lambda: "hello")
    http = httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://site")
    assert [(await http.get("/", headers={"key": key})).status_code for key in "778"] == [200, 429, 200]


async def test_a_blocking_limit_checks_a_second_pass_only_if_its_labels_differ(shop: Shop) -> None:
    shop.open({"key=k1": 1, "key=k2": 9})
    app, keys = flask.Flask(__name__), iter(["k1", "k1", "k1", "k2"])
    limit = raftally.flask.rate_limit(
        shop.client,
        policy=shop.policy,
        subject=lambda _: "acme",
        labels=lambda _: {"project": None, "key": next(keys)},
        timeout=30,
    )
    app.before_request(limit(lambda: None))
    app.get("/")(limit(lambda: "hello"))
    assert app.test_client().get("/").status_code == 200
    shop.client.put_budget(shop.policy, "acme", "key=k1", max=2)
    assert app.test_client().get("/").status_code == 200
    assert [budget["used"] for budget in shop.client.iter_budgets(shop.policy, "acme")] == [2, 1]


@pytest.mark.parametrize("enforce", [True, False])
async def test_a_flood_with_one_key_gets_its_budget_in_few_checks(
    shop: Shop, network: Network, enforce: bool
) -> None:
    shop.client.update_policy(shop.policy, max=1000, enforce=enforce)
    shop.open({"key=k1": 50, "key=k2": 999})
    queries = [K1, K1, K2] * 100
    responses = await asyncio.gather(*map(shop.get, queries))
    statuses = Counter(zip(queries, (response.status_code for response in responses), strict=True))
    assert statuses == {(K1, 200): 50, (K1, 429): 150, (K2, 200): 100}
    assert [budget["used"] for budget in shop.client.iter_budgets(shop.policy, "acme")] == [50, 100]
    assert network.requests < 25


async def test_a_waiting_key_does_not_delay_another(shop: Shop, network: Network) -> None:
    shop.open({})
    may_send = asyncio.Event()
    network.before = lambda request: may_send.wait() if b"k1" in request.content else asyncio.sleep(0)
    waiting = asyncio.create_task(shop.get(K1))
    await until(lambda: network.requests == 1)
    assert await asyncio.wait_for(shop.serve(1, K2), 20) == 1
    may_send.set()
    await waiting


async def test_a_missing_name_is_an_error_even_if_the_limit_fails_open(shop: Shop) -> None:
    shop.open({}, fail="open")
    for _ in range(5):
        with pytest.raises(Refused, match="POLICY_CONFLICT"):
            await shop.get("project=web")
    assert await shop.serve(11, K1) == 10


@pytest.mark.parametrize(
    "query", ["key=", f"key={'€' * 21}ab", "key=k1%0A", "Key=k1", "a=1&b=1&c=1&d=1&e=1&f=1"]
)
async def test_an_invalid_label_is_an_error_even_if_the_limit_fails_open_in_an_outage(
    shop: Shop, query: str
) -> None:
    shop.open({}, fail="open")
    shop.is_down = True
    assert await shop.serve(1, f"key={'€' * 21}a") == 1
    with pytest.raises(ValueError):
        await shop.get(query)


@pytest.mark.parametrize("others", [[], ["jobs"]])
async def test_an_outage_refuses_a_spent_key_and_leaves_the_quota_to_others(
    shop: Shop, others: list[str]
) -> None:
    def refuse(result: Any, _: Any) -> Any:
        shop.results.append(result)
        return Response(status_code=429)

    shop.client.update_override("jobs", "acme", max=100)
    shop.open({"key=k1": 2}, policy=[*others, shop.policy], refuse=refuse)
    assert await shop.serve(3, K1) == 2
    shop.is_down = True
    refused = await shop.get(K1)
    assert f'"{shop.policy}";r=0;t={refused.headers["Retry-After"]}' in refused.headers["RateLimit"]
    assert (shop.results[-1]["limit"], shop.results[-1]["budget"]["name"]) == (10, "key=k1")
    assert await shop.serve(20, K2) == 8


async def test_an_outage_leaves_prepaid_credit_to_the_other_keys(shop: Shop) -> None:
    shop.client.update_policy(shop.policy, max=0)
    shop.client.grant(shop.policy, "acme", "top-up", 7)
    shop.open({"key=k1": 2})
    assert await shop.serve(3, K1) == 2
    shop.is_down = True
    assert await shop.serve(20, K2) == 5


async def test_an_outage_applies_the_budgets_of_an_unenforced_policy(shop: Shop) -> None:
    shop.client.update_policy(shop.policy, enforce=False)
    shop.open({"key=k1": 12, "key=k2": 15})
    assert [await shop.serve(1, K2), await shop.serve(13, K1)] == [1, 12]
    shop.is_down = True
    assert [await shop.serve(1, K1), await shop.serve(20, K2)] == [0, 14]


async def test_an_outage_refuses_a_key_that_was_spent_before_the_process_started(shop: Shop) -> None:
    shop.client.update_policy(shop.policy, max=1, enforce=False)
    shop.open({"key=k1": 0})
    assert await shop.serve(1, K1) == 0
    shop.is_down = True
    assert [await shop.serve(1, K1), await shop.serve(3, K2)] == [0, 3]


@pytest.mark.parametrize(("budgets", "rest"), [({}, 9), ({"total": 5}, 4), ({"project=web": 3}, 2)])
async def test_an_outage_gives_ever_new_keys_only_what_is_left(
    shop: Shop, budgets: dict[str, int], rest: int
) -> None:
    shop.open(budgets)
    await shop.serve(1, K1)
    shop.is_down = True
    assert await shop.serve(30, "project=web&key=new#") == rest


@pytest.mark.parametrize(("key_max", "rest"), [(10, 59), (0, 60)])
async def test_an_outage_gives_another_key_the_rest_of_a_total_that_was_never_the_tightest(
    shop: Shop, key_max: int, rest: int
) -> None:
    shop.client.update_policy(shop.policy, max=500)
    shop.open({"total": 60, "key=k1": key_max})
    await shop.serve(1, K1)
    shop.is_down = True
    assert await shop.serve(100, K2) == rest


@pytest.mark.parametrize(("total", "rest"), [(None, 8), (7, 5)])
async def test_follows_a_total_that_was_deleted_or_raised_beside_a_tighter_budget(
    shop: Shop, total: int | None, rest: int
) -> None:
    shop.open({"total": 4, "key=k1": 2})
    await shop.serve(1, K1)
    if total is None:
        shop.client.delete_budget(shop.policy, "acme", "total")
    else:
        shop.client.put_budget(shop.policy, "acme", "total", max=total)
    await shop.serve(1, K1)
    shop.is_down = True
    assert await shop.serve(20, K2) == rest


async def test_remembers_a_budget_after_a_result_that_names_one_with_less_left(shop: Shop) -> None:
    shop.open({"project=web": 5, "key=k1": 1})
    assert [await shop.serve(1, K2), await shop.serve(1, K1)] == [1, 1]
    shop.is_down = True
    assert await shop.serve(20, K2) == 4


@pytest.mark.parametrize(("budgets", "rest"), [({}, 7), ({"key=k1": 100, "project=web": 6}, 3)])
async def test_forgets_a_budget_that_was_deleted_or_raised(
    shop: Shop, budgets: dict[str, int], rest: int
) -> None:
    shop.open({"key=k1": 2})
    await shop.serve(3, K1)
    shop.client.delete_budget(shop.policy, "acme", "key=k1")
    for name, amount in budgets.items():
        shop.client.put_budget(shop.policy, "acme", name, max=amount)
    await shop.serve(1, K1)
    shop.is_down = True
    assert await shop.serve(20, K1) == rest


async def test_learns_a_budget_from_the_long_probe_that_corrects_a_guess(shop: Shop) -> None:
    shop.client.update_override(shop.policy, "small", max=1)
    shop.open({"key=k1": 2})
    await shop.get(K1, "small")
    shop.client.limit(shop.policy, "acme", cost=2, labels={"project": "web", "key": "k1"})
    shop.is_slow = True
    assert [await shop.serve(5, K1), await shop.serve(3, K2)] == [1, 3]


def test_remembers_only_the_latest_budgets(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftally._budget_allowances.REMEMBERED_BUDGETS_MAX", 2)
    budgets = BudgetAllowances()
    for key in "abac":
        verdict: Any = {"budget": {"name": f"key={key}", "max": 1, "remaining": 0}}
        budgets.note(0, (("key", key),), [verdict])
    assert [len(budgets.find(0, (("key", key),), 1)) for key in "abc"] == [1, 0, 1]
