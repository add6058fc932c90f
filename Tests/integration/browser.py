# SPDX-License-Identifier: Apache-2.0
"""Headless Chromium, driven through chromedriver's WebDriver protocol, so that the tests need no Python package."""

import json
import shutil
import urllib.error
import urllib.request

from support import PATIENCE, Place, wait_until

IS_INSTALLED = bool(shutil.which("chromedriver") and shutil.which("chromium"))
ENTER = "\ue007"
# Control-A, release of the modifier, Backspace.
ERASE = "\ue009a\ue000\ue003"
ARGUMENTS = [
    "--headless",
    # Containers lack the user namespaces that the sandbox needs. The browser loads only the test's own node.
    "--no-sandbox",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-dev-shm-usage",
    "--disable-gpu",
    "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup",
    "--remote-debugging-pipe",
    "--window-size=1400,1100",
]


class Browser:
    def __init__(self):
        self.place = Place()
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        folder = str(self.place.folder)
        self.place.environment.update(HOME=folder, TMPDIR=folder, XDG_CONFIG_HOME=folder, XDG_CACHE_HOME=folder)
        try:
            driver = self.place.run(["chromedriver", "--port=0"])
            self.url = "http://127.0.0.1:" + driver.expect(r"started successfully on port (\d+)")[1][1]
            options = {"goog:chromeOptions": {"binary": shutil.which("chromium"), "args": ARGUMENTS}}
            options["goog:loggingPrefs"] = {"browser": "WARNING"}
            self.url += "/session/" + self.call("/session", {"capabilities": {"alwaysMatch": options}})["sessionId"]
        except BaseException:
            self.place.close()
            raise

    def close(self):
        try:
            self.call("", None, "DELETE")
        finally:
            self.place.close()

    def call(self, path, body, method="POST"):
        request = urllib.request.Request(self.url + path, None if body is None else json.dumps(body).encode(), method=method)
        try:
            with self.opener.open(request, timeout=3 * PATIENCE) as response:
                return json.load(response)["value"]
        except urllib.error.HTTPError as error:
            raise AssertionError(f"WebDriver {path}: {error.read().decode()[:1000]}") from None

    def open(self, url):
        self.call("/url", {"url": url})

    def set_width(self, width, height=0):
        """A real window cannot be as narrow as a phone. 0 restores the window's width."""
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        command = "Emulation.setDeviceMetricsOverride" if width else "Emulation.clearDeviceMetricsOverride"
        self.call("/goog/cdp/execute", {"cmd": command, "params": metrics if width else {}})

    def run(self, script, *arguments):
        return self.call("/execute/sync", {"script": script, "args": arguments})

    def element(self, selector):
        (identifier,) = self.call("/element", {"using": "css selector", "value": selector}).values()
        return f"/element/{identifier}"

    def click(self, selector):
        self.call(self.element(selector) + "/click", {})

    def type(self, selector, keys):
        self.call(self.element(selector) + "/value", {"text": keys})

    def texts(self, selector):
        """The text of each visible element that matches."""
        script = "return [...document.querySelectorAll(arguments[0])].filter(e => e.checkVisibility()).map(e => e.textContent)"
        return self.run(script, selector)

    def expect(self, selector, text):
        """Waits until a visible element that matches contains the text."""
        script = """const [selector, text, done] = arguments, end = Date.now() + 1000;
            (function look() {
                const found = [...document.querySelectorAll(selector)].some(e => e.checkVisibility() && e.textContent.includes(text));
                if (found || Date.now() > end) done(found); else setTimeout(look, 20);
            })();"""
        wait_until(
            lambda: self.call("/execute/async", {"script": script, "args": [selector, text]}),
            lambda: f"{selector} shows {text!r}: {self.texts(selector)}\n{self.texts('#health')}\n{self.console()}",
        )

    def console(self):
        """The warnings and errors since the last call."""
        return [entry["message"] for entry in self.call("/se/log", {"type": "browser"})]
