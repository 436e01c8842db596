"""The node's page in headless Chromium. `--with=page=FOLDER` takes all files but index.html from there instead of the program."""

import os
import pathlib
import shutil
import subprocess
import sys
import urllib.parse

from playwright.sync_api import expect, sync_playwright

from support import run_options
from support.nodes import PATIENCE

VIEWS = ["overview", "workflows", "queues", "schedules", "batches", "cluster"]
PROXY_NAME = "proxy.test"
# Chromium resolves no other name, so it reaches only the nodes of the test.
RULES = f"MAP {PROXY_NAME} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
FLAGS = ["--disable-background-networking", "--no-proxy-server", f"--host-resolver-rules={RULES}"]
expect.set_options(timeout=PATIENCE * 1000)


def launch_browser():
    """For a fixture."""
    program = shutil.which("chromium")
    assert program, "Chromium is missing: run scripts/deps.sh chromium"
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=program, args=FLAGS)
        yield browser
        browser.close()


class Tab:
    """Leaving its `with` block checks that the page has logged no error, and has asked no other host."""

    def __init__(self, browser, node, **options):
        self.node, self.origin = node, f"http://{node.address}"
        self.page = browser.new_context(**{"viewport": {"width": 1280, "height": 900}} | options).new_page()
        self.page.set_default_timeout(PATIENCE * 1000)
        self.main, self.dialog = self.page.locator("main"), self.page.locator("dialog")
        self.errors, self.requests = [], []
        # Chromium logs each call that fails.
        self.expects_refusals = False
        self.page.on("console", lambda message: message.type == "error" and self.errors.append(message.text))
        self.page.on("pageerror", lambda error: self.errors.append(error.stack))
        self.page.on("request", lambda request: self.requests.append(request.url))
        if folder := run_options.value("page"):

            def serve(route):
                route.fulfill(path=pathlib.Path(folder, route.request.url.rpartition("/")[2]))

            self.page.route(f"{self.origin}/page/*", serve)

    def __enter__(self):
        return self

    def __exit__(self, error, *_):
        if error:
            print(self.page.locator("body").inner_text(), *self.errors, sep="\n")
        self.page.context.close()
        if not error:
            assert [text for text in self.errors if not (self.expects_refusals and "Failed to load resource" in text)] == []
            assert [url for url in self.requests if not url.removeprefix("blob:").startswith(f"{self.origin}/")] == []

    def open(self, view, **parameters):
        self.page.goto(f"{self.origin}/#/{view}?{urllib.parse.urlencode(parameters)}")
        # The fragment changes before the page hears of it.
        self.page.evaluate("new Promise(requestAnimationFrame)")
        expect(self.main.locator(".view, .sign-in, .notice, .verdict").first).to_be_visible()

    def shows(self, *texts, within=None):
        for text in texts:
            expect(within or self.main).to_contain_text(text)

    def button(self, name, within=None):
        return (within or self.main).get_by_role("button", name=name, exact=True).first

    def row(self, text):
        return self.main.locator("tbody tr, .problem, .steps > li").filter(has_text=text).first

    def begin(self, action, within=None, **fields):
        """Opens the dialog of an action, and fills it in."""
        self.button(action, within).click()
        for name, value in fields.items():
            self.dialog.locator(f"[name={name}]").fill(value)

    def confirm(self, by="button"):
        """By the dialog's button, or by its command line in a shell. Returns what the command prints."""
        if by == "button":
            return self.dialog.locator("button.primary").click()
        line = self.dialog.locator(".command pre").text_content()
        folders = [pathlib.Path(self.node.command[0]).parent, pathlib.Path(sys.executable).parent, os.environ["PATH"]]
        surroundings = os.environ | {"PATH": ":".join(map(str, folders))}
        done = subprocess.run(["bash", "-c", line], env=surroundings, capture_output=True, text=True, timeout=PATIENCE, check=False)
        assert done.returncode == 0, f"{line}\n{done.stdout}{done.stderr}"
        self.button("Close", self.dialog).click()
        self.refresh()
        return done.stdout

    def refresh(self):
        """Spares the wait for the next poll."""
        self.page.evaluate("dispatchEvent(new Event('refresh'))")

    def overflow(self):
        """The pixels by which the page, or its dialog, is wider than its place."""
        return self.page.evaluate(
            "Math.max(...[...document.querySelectorAll('html, dialog')].map((box) => box.scrollWidth - box.clientWidth))"
        )
