import os

from celery import Celery
from fastapi import FastAPI

queue = Celery(broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])
api = FastAPI()


@queue.task
def greet(name):
    return f"Hello, {name}"


@api.post("/jobs/{name}")
def submit(name: str):
    return greet.apply_async([name], task_id=name).id


@api.get("/jobs/{name}")
def result(name: str):
    return queue.AsyncResult(name).result
