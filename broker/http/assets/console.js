// @ts-check
// Adds live figures, shortcuts and the side panel. Each page also works without this script. All markup comes
// from the broker's templates; this script only moves it, and sets texts.

const REFRESH_MS = 2000;
const STALE_MS = 7000;
/** A live tail keeps so many rows. */
const TAIL_ROWS = 300;

/** @type {(selector: string, within?: ParentNode) => HTMLElement[]} */
const all = (selector, within = document) => /** @type {HTMLElement[]} */ ([...within.querySelectorAll(selector)]);
/** @type {(selector: string, within?: ParentNode) => HTMLElement | undefined} */
const one = (selector, within = document) => all(selector, within)[0];
/** @type {(event: Event, selector: string) => HTMLElement | null} */
const hit = (event, selector) => (event.target instanceof Element ? event.target.closest(selector) : null);
/** @type {(ms: number) => Promise<void>} */
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
/** @type {(button: HTMLElement | undefined) => boolean} */
const isPressed = (button) => button?.getAttribute("aria-pressed") === "true";

/** @type {(address: string) => Promise<Document>} */
async function load(address) {
  const response = await fetch(address, { signal: AbortSignal.timeout(20000) });
  if (new URL(response.url).pathname === "/console/login") location.reload();
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  if (!response.ok) throw new Error(one("main .note p", page)?.textContent ?? `status ${response.status}`);
  return page;
}

/** @type {(error: unknown) => string} */
const reasonOf = (error) => (error instanceof Error && error.name === "Error" ? error.message : "The broker does not answer.");

/**
 * Whether a new version of this part would move something that a person points at, reads or types.
 * @type {(part: HTMLElement) => boolean}
 */
function isInUse(part) {
  const selection = getSelection();
  const isSelected = !!selection && !selection.isCollapsed && part.contains(selection.anchorNode);
  return isSelected || !!one("tbody:hover, .plot:hover, :focus-visible, :popover-open", part);
}

async function keepLive() {
  let [updated, reason] = [Date.now(), ""];
  setInterval(() => {
    const [age, label] = [Date.now() - updated, one("#age")];
    document.body.classList.toggle("stale", age > STALE_MS);
    if (label) label.textContent = age > STALE_MS ? `${Math.round(age / 1000)} s old. ${reason}` : "";
    // An old verdict must not look like a present one. The next answer replaces these parts.
    if (age <= STALE_MS || !reason) return;
    for (const verdict of all("#verdict, .verdict h2")) verdict.textContent = "Unknown";
    for (const icon of all(".verdict > div:first-child .icon")) icon.remove();
    one("#icon")?.setAttribute("href", "/console/files/unknown.svg");
  }, 1000);
  for (;;) {
    await pause(REFRESH_MS);
    if (document.hidden || isPressed(one("#pause"))) continue;
    try {
      const source = document.body.dataset.source;
      const page = await load(source || location.href);
      /** @type {(within: Document) => string} */
      const outline = (within) => all("main [data-live]", within).map((part) => part.id).join();
      // If a note has come or gone, the parts are not the same ones.
      const blocks = outline(document) === outline(page) ? "main [data-live]" : "#blocks";
      for (const part of all(source ? "#icon, #verdict" : `#icon, #verdict, ${blocks}`)) {
        const fresh = page.getElementById(part.id);
        if (fresh && !isInUse(part) && !fresh.isEqualNode(part)) part.replaceWith(fresh);
      }
      [updated, reason] = [Date.now(), ""];
    } catch (error) {
      reason = reasonOf(error);
    }
  }
}

// Charts: one crosshair for all, and a click opens the records of that time.

/** @type {(plot: HTMLElement, event: MouseEvent) => number} */
function shareAt(plot, event) {
  const box = plot.getBoundingClientRect();
  return Math.min(Math.max((event.clientX - box.left) / box.width, 0), 0.999);
}

/** @type {(plot: HTMLElement, share: number) => Date} */
const timeAt = (plot, share) => new Date(Number(plot.dataset.from) + share * Number(plot.dataset.length));

document.addEventListener("pointermove", (event) => {
  const pointed = hit(event, ".plot svg");
  for (const chart of all(".chart")) {
    const [plot, title, value] = ["svg", "figcaption > span", "strong"].map((part) => one(part, chart));
    if (!plot || !title || !value) continue;
    title.dataset.usual ??= title.textContent ?? "";
    value.dataset.usual ??= value.textContent ?? "";
    const [share, values] = [pointed ? shareAt(pointed, event) : 0, (plot.dataset.values ?? "").split("|")];
    one(".hair", plot)?.setAttribute("d", pointed ? `M${share * 600} 0V100` : "");
    title.textContent = title.dataset.usual + (pointed ? ` at ${timeAt(plot, share).toISOString().slice(11, 19)} UTC` : "");
    value.textContent = pointed ? values[Math.floor(share * values.length)] : value.dataset.usual;
  }
});

// Records.

/** @type {(link: HTMLElement) => Promise<void>} */
async function showRecord(link) {
  const [panel, address] = [one("#panel"), link.getAttribute("href") ?? ""];
  const record = await load(address).then((page) => one(".record", page), () => undefined);
  if (!panel || !record) return location.assign(address);
  for (const row of all("tr.chosen")) row.classList.remove("chosen");
  link.closest("tr")?.classList.add("chosen");
  for (const button of all("[data-scripted]", record)) button.hidden = false;
  panel.replaceChildren(record);
  panel.hidden = false;
  panel.scrollIntoView({ block: "nearest" });
}

function closeRecord() {
  one("#panel")?.setAttribute("hidden", "");
  for (const row of all("tr.chosen")) row.classList.remove("chosen");
}

/** @type {(page: Document, place: "append" | "prepend") => void} */
function addRows(page, place) {
  const [rows, notes] = [all("#rows tr", page), one("#troubles")];
  one("#rows")?.[place](...rows);
  if (rows.length) one("#records .empty")?.remove();
  const known = all("#troubles > *").map((note) => note.textContent);
  notes?.append(...all("#troubles > *", page).filter((note) => !known.includes(note.textContent)));
  for (const note of all("#troubles > *").slice(0, -5)) note.remove();
}

let [isSearching, isLoading] = [false, false];

/** Follows the link to further records, and goes on while the broker says that the search is not done. */
async function goOn() {
  isSearching = !isSearching;
  if (isLoading) return;
  isLoading = true;
  while (isSearching) {
    const more = one("#more");
    if (!more) break;
    more.textContent = "Stop";
    try {
      const page = await load(more.getAttribute("href") ?? "");
      addRows(page, "append");
      one("#progress")?.replaceWith(one("#progress", page) ?? "");
      if (!one("#more")) for (const words of all("#records .empty p")) words.textContent = "No record matches.";
      isSearching &&= !!one("#more[data-unfinished]");
    } catch (error) {
      [more.textContent, isSearching] = [`${reasonOf(error)} Try again`, false];
    }
  }
  [isSearching, isLoading] = [false, false];
}

/** @type {(button: HTMLElement) => Promise<void>} */
async function tail(button) {
  for (;;) {
    await pause(1000);
    if (!isPressed(button) || document.hidden || one("#rows:hover") || isPressed(one("#pause"))) continue;
    const page = await load(button.dataset.newer ?? "").catch(reasonOf);
    for (const failure of all("#tail-failure")) failure.textContent = typeof page === "string" ? page : "";
    if (typeof page === "string") continue;
    addRows(page, "prepend");
    button.dataset.newer = one("#tail", page)?.dataset.newer ?? button.dataset.newer;
    const surplus = all("#rows tr").slice(TAIL_ROWS);
    for (const row of surplus) row.remove();
    // The link to older records would now leave a gap.
    if (surplus.length) one("#progress")?.remove();
  }
}

// Forms show their command line, and their errors in place.

/** @type {(text: string) => string} */
const quoted = (text) => (/^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

/** @type {(form: HTMLFormElement) => void} */
function showCommand(form) {
  const [command, fields] = [one(".command", form), new FormData(form)];
  /** @type {(name: string) => string} */
  const value = (name) => String(fields.get(name) ?? "");
  if (!command) return;
  // `[ --flag {name}]` is left out without a value, and is repeated for each line.
  command.textContent = (command.dataset.pattern ?? "").replace(/\[([^{]*)\{(\w+)\}\]|\{(\w+)\}/g, (_, flag, lines, name) =>
    name ? quoted(value(name)) : value(lines).split("\n").filter((line) => line.trim()).map((line) => flag + quoted(line.trim())).join(""),
  ).replaceAll("{''", "{");
}

// An open form has the focus, and keeps it.
for (const kind of ["toggle", "focusin"]) {
  const keepFocus = () => {
    const form = one(".sheet:popover-open");
    if (form && !form.contains(document.activeElement)) one("input, select, textarea, button", form)?.focus();
  };
  document.addEventListener(kind, keepFocus, true);
}

document.addEventListener("input", (event) => {
  const form = hit(event, ".sheet form");
  if (form instanceof HTMLFormElement) showCommand(form);
});

document.addEventListener("submit", async (event) => {
  const form = hit(event, ".sheet form[method=post]");
  if (!(form instanceof HTMLFormElement)) return;
  event.preventDefault();
  if (form.ariaBusy) return;
  form.ariaBusy = "true";
  const body = new URLSearchParams([...new FormData(form)].map(([name, value]) => [name, String(value)]));
  let reason = "The broker does not answer. The change may have been made or not.";
  try {
    const response = await fetch(form.getAttribute("action") ?? "", { method: "POST", body });
    if (response.redirected) return location.assign(response.url);
    reason = one("main .note p", new DOMParser().parseFromString(await response.text(), "text/html"))?.textContent ?? reason;
  } catch {
    // The usual reason holds.
  }
  for (const failure of all(".failure", form)) failure.textContent = reason;
  form.ariaBusy = null;
});

document.addEventListener("click", (event) => {
  if (event.ctrlKey || event.metaKey || event.shiftKey) return;
  const [plot, record, toggle] = [".plot svg[data-link]", "#rows a", "[aria-pressed]"].map((part) => hit(event, part));
  if (plot) location.assign(`${plot.dataset.link}${timeAt(plot, shareAt(plot, event)).toISOString()}`);
  if (toggle) toggle.setAttribute("aria-pressed", String(!isPressed(toggle)));
  if (hit(event, "#close")) closeRecord();
  if (record || hit(event, "#more")) {
    event.preventDefault();
    void (record ? showRecord(record) : goOn());
  }
});

/** @type {(step: number) => void} */
function walk(step) {
  const links = all("main tbody tr").flatMap((row) => one("a", row) ?? []);
  const at = links.findIndex((link) => link.closest("tr")?.contains(document.activeElement));
  links[Math.max(at + step, 0)]?.focus();
}

document.addEventListener("keydown", (event) => {
  const isJump = event.key === "k" && (event.ctrlKey || event.metaKey);
  if (!isJump && (hit(event, "input, textarea, select, .sheet") || event.ctrlKey || event.metaKey || event.altKey)) return;
  if (isJump) one("#jump")?.focus();
  else if (event.key === "/") (one("main [type=search]") ?? one("#jump"))?.focus();
  else if (event.key === "j" || event.key === "k") walk(event.key === "j" ? 1 : -1);
  else return event.key === "Escape" ? closeRecord() : undefined;
  event.preventDefault();
});

for (const button of all("header [data-scripted], .bar [data-scripted]")) button.hidden = false;
all("#tail").forEach(tail);
if (one("#more[data-unfinished]")) void goOn();
if (one("header")) void keepLive();
