"""Uses the gateway of shop.ts from Python, with the standard library alone.

Start the shop's servers, then: python3 examples/apps/client.py http://127.0.0.1:8001
"""

import http.client
import json
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
import uuid

SHOP = sys.argv[1] if len(sys.argv) > 1 else "http://127.0.0.1:8001"
opener = urllib.request.build_opener(urllib.request.HTTPCookieProcessor())


def request(path, body=None):
    """Sends a POST, or without a body a GET. Retries share a key, so they take effect once."""
    headers = {"Content-Type": "application/json", "Idempotency-Key": str(uuid.uuid4())}
    data = None if body is None else json.dumps(body).encode()
    deadline = time.monotonic() + 30
    while True:
        try:
            sent = urllib.request.Request(f"{SHOP}/api{path}", data, headers)
            with opener.open(sent, timeout=15) as response:
                return json.load(response)
        except (OSError, http.client.HTTPException) as error:
            is_answer = isinstance(error, urllib.error.HTTPError)
            if is_answer and error.code not in (429, 502, 503, 504):
                raise RuntimeError(error.read().decode()) from error
            if time.monotonic() > deadline:
                raise
        time.sleep(1)


def follow(path):
    """Yields ("start", state) for an object, then ("event", event) for each event or message.

    Each answer ends after a few seconds, and the next request continues at its last id.
    """
    headers = {"Accept": "text/event-stream"}
    while True:
        sent = urllib.request.Request(f"{SHOP}/api{path}", None, headers)
        with opener.open(sent, timeout=15) as response:
            message = {}
            for line in response:
                field, _, value = line.decode().rstrip("\n").partition(": ")
                if line != b"\n":
                    message[field] = value
                    continue
                if "id" in message:
                    headers["Last-Event-ID"] = message["id"]
                if message.get("event") in ("start", "event"):
                    yield message["event"], json.loads(message["data"])
                elif message.get("event") == "end":
                    time.sleep(2)  # a refusal is raised by the next request
                message = {}


opener.open(f"{SHOP}/login", b"user=guido").close()

job_id = request("/jobs/mails", {"data": {"to": "guido", "text": "Welcome"}})["id"]
job = {"state": "waiting"}
while job["state"] in ("waiting", "running"):
    job = request(f"/jobs/mails/{urllib.parse.quote(job_id, safe='')}?wait=10")
print("job:", job["state"], job["result"])

events = follow("/objects/rooms/guido/events")
print(*next(events))
request("/objects/rooms/guido/say", ["Where is my tea?"])
# If the room has moved to another server meanwhile, its state arrives again.
print(*next(news for news in events if news[1]))

review = {"user": "guido", "text": "Fine tea"}
position = request("/topics/reviews", {"data": review, "key": "tea"})["position"]
_, message = next(follow(f"/topics/reviews/events?from={position}"))
print("review of", message["key"] + ":", message["data"]["text"])
