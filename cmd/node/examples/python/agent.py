"""An agent that follows a watch of the children of a collection.

This agent starts the apps of all tenants, and records what it has started. It needs only Python's
standard library. If an app has changed meanwhile, the write fails and the next event brings the new
value. If the stream breaks, the agent resumes after the last event that it has handled. If the
cluster rejects one app's write, as at a tenant's quota, the agent reports that app and continues
with the others. It tries that app again when the app changes or the agent restarts. Starting an app
must therefore be safe to repeat.

Run it beside `gstate run --dev`. It prints "starting acme.apps.web web:2" after this command:

    gstate set tenants.acme.apps.web '{"image": "web:2"}'
"""

import http.client
import json
import random
import time
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import Request, urlopen

API = "http://127.0.0.1:8001/v1/"
QUERY = "tenants[match *.apps.* keyed] $value"


def reconcile(child):
    app = child.get("value")
    if not isinstance(app, dict) or "image" not in app:
        return
    if app.get("running") == app["image"]:
        return
    print("starting", child["key"], app["image"], flush=True)
    request = Request(
        API + "item?" + urlencode({"path": child["path"]}),
        data=json.dumps({"running": app["image"]}).encode(),
        headers={"If-Match": str(child["revision"])},
        method="PATCH",
    )
    try:
        urlopen(request, timeout=15).close()
    except HTTPError as error:
        if error.code in (404, 412):
            return  # The app was deleted or changed meanwhile.
        if error.code in (401, 408, 429, 500, 502, 503, 504):
            raise  # The app is not the cause, so get this event again.
        print("failed", child["key"], error, flush=True)


def follow(headers):
    """Handle the events of one stream, and return whether the node has ended it for its age."""
    parameters = {"text": QUERY, "only-children": "true", "every": "true"}
    request = Request(API + "watch?" + urlencode(parameters), headers=headers)
    with urlopen(request, timeout=45) as stream:
        for line in stream:
            if not line.endswith(b"\n"):
                return False  # The stream broke within a line.
            if line == b"retry: 100\n":
                return True
            if line.startswith(b"data:"):
                for child in json.loads(line[5:]).get("children", []):
                    reconcile(child)
            elif line.startswith(b"id:") and b"-" in line:
                # The ID with the cluster's identity follows its event.
                headers["Last-Event-ID"] = line[3:].strip()
    return False


def main():
    headers = {"Accept": "text/event-stream"}
    while True:
        try:
            if follow(headers):
                continue
        except (OSError, http.client.HTTPException) as error:
            forbidden = isinstance(error, HTTPError) and error.code == 403
            # Replaying changes needs the permission "history". Without it, start from the present.
            if forbidden and headers.pop("Last-Event-ID", None):
                continue
            print("reconnecting:", error, flush=True)
        time.sleep(random.uniform(0.5, 1.5))


if __name__ == "__main__":
    main()
