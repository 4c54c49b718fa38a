// The part of scripts/interop/console/check that runs the browser.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import axe from "axe-core";
import { chromium } from "playwright-core";

/** @typedef {import("playwright-core").Page} Page */

const PAGES = [
  "", "/topics", "/topics/orders", "/topics/orders/0/1", "/groups", "/group?name=billing", "/group?name=mailer", "/schemas",
  "/subject?name=orders-value", "/nodes", "/nodes/2", "/clients", "/jump?find=er",
  ...["partitions", "charts", "groups", "settings", "schema", "access"].map((tab) => `/topics/orders?tab=${tab}`),
  ...["users", "acls", "quotas", "audit"].map((tab) => `/access?tab=${tab}`),
];
const MARKUP = "<img src=x onerror=alert(1)>";
const [mode, file] = process.argv.slice(2);

/** @type {(demo: import("node:child_process").ChildProcess) => Promise<string>} */
async function addressOf(demo) {
  for await (const line of createInterface(demo.stdout)) {
    if (line.endsWith("/console")) return line.trim();
  }
  throw new Error("the demo has ended");
}

/** @type {(page: Page, name: string) => Promise<void>} */
async function checkLook(page, name) {
  await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() => globalThis.axe.run());
  assert.deepEqual(violations.map((one) => `${one.id}: ${one.nodes[0].html} ${one.nodes[0].failureSummary}`), [], name);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
}

/**
 * Opens a form with the keyboard, fills it, and sends it.
 * @type {(page: Page, button: string, fields: Record<string, string>) => Promise<void>}
 */
async function send(page, button, fields) {
  const form = page.locator(":popover-open");
  if (!(await form.count())) await page.getByRole("button", { name: button, exact: true }).first().press("Enter");
  for (const [name, value] of Object.entries(fields)) await form.locator(`[name=${name}]`).fill(value);
  await form.getByRole("button", { name: button, exact: true }).press("Enter");
}

/** @type {(page: Page, address: string) => Promise<void>} */
async function work(page, address) {
  const see = (text) => page.getByText(text).filter({ visible: true }).first().waitFor();
  await page.goto(`${address}/topics`);
  await send(page, "Create", { name: "it's", set: "retention.ms=1d" });
  await page.locator(".failure:not(:empty)").waitFor();
  await see("ringlog topic create 'it'\\''s' --partitions 1 --set retention.ms=1d");
  await checkLook(page, "a form");
  await send(page, "Create", { name: "tried" });
  await see("There are no records here");
  await send(page, "Produce", { key: MARKUP, value: MARKUP });
  await see("on stable storage");
  // The second request begins when the first one has been used.
  for (const _ of [1, 2]) await page.waitForResponse("**/console/verdict");
  await see("tried/0/0");

  await page.keyboard.press("Control+k");
  await page.keyboard.type("tried\n");
  await page.getByRole("button", { name: "Live" }).click();
  const streamed = page.evaluate(async () => {
    const events = new EventSource("/api/v1/topics/tried/stream?from=1");
    const event = await new Promise((resolve) => events.addEventListener("message", resolve));
    events.close();
    return JSON.parse(event.data).value;
  });
  await fetch(new URL("/api/v1/topics/tried/records", address), { method: "POST", body: "live record" });
  assert.equal(await streamed, "live record");
  await see("live record");
  await page.context().setOffline(true);
  await page.locator("#tail-failure").getByText("The broker does not answer").waitFor();
  await page.context().setOffline(false);
  await page.locator("#tail-failure").waitFor({ state: "hidden" });
  for (const key of ["j", "j", "Enter"]) await page.keyboard.press(key);
  await page.locator("#panel").getByText(MARKUP).filter({ visible: true }).first().waitFor();
  assert.equal(await page.locator("img").count(), 0);
  await checkLook(page, "the side panel");
  await page.getByRole("button", { name: "Add partitions" }).press("Enter");
  await page.locator("[name=partitions]:focus").waitFor();
  await page.keyboard.press("Escape");
  await send(page, "Delete", { confirm: "tried" });
  await see("The topic is deleted");

  await page.goto(`${address}/topics/orders`);
  await page.keyboard.press("/");
  await page.keyboard.type("status=failed\n");
  await page.locator("#rows tr").nth(49).waitFor();
  assert.ok((await page.locator("#rows tr").allTextContents()).every((row) => row.includes('"status":"failed"')));
  await page.locator("#rows a").first().click();
  const field = page.locator("#panel details").getByText('"status"');
  await field.waitFor();
  await page.locator("#panel summary").first().press("Enter");
  await field.waitFor({ state: "hidden" });

  await page.goto(`${address}/group?name=billing`);
  await page.locator(".facts").evaluate((facts) => facts.setAttribute("data-old", ""));
  await page.locator("[data-old]").waitFor({ state: "detached" });
  await page.context().setOffline(true);
  await page.locator(".stale").getByText("The broker does not answer").waitFor();
  await page.locator("#verdict").getByText("Unknown").waitFor();
}

/** @type {(browser: import("playwright-core").Browser, address: string) => Promise<void>} */
async function tryAll(browser, address) {
  const faults = [];
  const open = async (width, colorScheme) => {
    const page = await browser.newPage({ viewport: { width, height: 1040 }, colorScheme });
    page.setDefaultTimeout(90_000);
    page.on("pageerror", (error) => faults.push(error.message));
    page.on("console", (message) => message.text().includes("Content Security Policy") && faults.push(message.text()));
    page.on("request", (request) => new URL(request.url()).origin !== new URL(address).origin && faults.push(request.url()));
    return page;
  };
  const first = await open(1400, "light");
  await first.goto(address);
  await first.getByText("The group billing").waitFor();
  if (mode === "--screenshot") {
    await first.waitForTimeout(320_000);
    return void (await first.screenshot({ path: file }));
  }
  await first.goto(`${address}/schemas`);
  await send(first, "Register", { name: "orders-value", schema: '{"type":"record","name":"order","fields":[]}' });
  await first.getByText("The schema is registered").waitFor();
  const looks = [[1400, "light"], [400, "dark"], [1400, "dark"], [400, "light"]];
  for (const [width, scheme] of looks.slice(0, mode === "--short" ? 2 : 4)) {
    const page = await open(width, scheme);
    for (const path of PAGES) {
      // A busy machine can be late, and the page then says so.
      for (let tries = 1; !(await page.goto(address + path)).ok(); tries++) assert.ok(tries < 10, path);
      await checkLook(page, `${path} at ${width}, ${scheme}`);
    }
    await page.close();
    console.log(`${PAGES.length} pages at ${width} pixels, ${scheme}`);
  }
  await work(first, address);
  assert.deepEqual(faults, []);
  console.log("forms, keys, the live tail and a search work");
}

const demo = spawn(process.env.RINGLOG, ["demo", "--live", "--admin-listen", "127.0.0.1:0"], { stdio: ["ignore", "pipe", "inherit"] });
const ended = once(demo, "exit");
let browser;
try {
  const address = await addressOf(demo);
  demo.stdout.resume();
  browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--disable-background-networking"] });
  await tryAll(browser, address);
} finally {
  demo.kill();
  await Promise.all([browser?.close(), ended]);
}
