import logging
import os
from typing import Annotated

from fastapi import Body, Depends, FastAPI, Request
from raftally import Client, verify_webhook
from raftally.fastapi import EXCEPTION_HANDLERS

import services

raftally = Client()
app = FastAPI(exception_handlers=EXCEPTION_HANDLERS)


@app.post("/summaries")
def create_summary(
    customer: Annotated[str, Depends(services.authenticate)],
    text: Annotated[str, Body()],
    max_words: Annotated[int, Body(ge=1, le=10_000)],
) -> dict[str, str]:
    with raftally.reserve(customer, {"api": 1, "jobs": 1}, estimates={"words": max_words}) as call:
        words = services.summarize(text, max_words)
        call.settle(words=len(words), label="summary", if_closed="current")
    return {"id": call.event, "summary": " ".join(words)}


@app.post("/payments")
def handle_payment(payment: Annotated[services.Payment, Depends(services.verify_payment)]) -> None:
    if payment.plan:
        raftally.update_subject(payment.customer, plan=payment.plan, as_of=payment.at)
    if payment.words:
        raftally.grant("words", payment.customer, payment.id, payment.words, as_of=payment.at)


@app.post("/raftally")
async def handle_webhook(request: Request) -> None:
    message = verify_webhook(os.environ["WEBHOOK_SECRET"], await request.body(), request.headers)
    if message["type"] == "notice" and message["data"]["kind"] == "low":
        await services.send_email(message["id"], message["data"]["subject"], "Your credit is low.")
    elif message["type"] == "period.closed" and message["data"]["policy"] == "words":
        await services.send_invoice(message["id"], message["data"]["subject"], message["data"]["overage"])
    elif message["type"] == "gap":
        logging.error(message["data"]["detail"])
