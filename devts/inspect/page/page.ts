/** The dashboard: one document with its style and its script. */
import { PAGE_SCRIPT } from "./script.generated.ts";
import { OVERVIEW_STYLE } from "./overview_style.ts";
import { WORKFLOW_SECTION, WORKFLOW_STYLE } from "./workflow_section.ts";

const STYLE = `
:root {
  color-scheme: light dark;
  --page: #f6f7f9; --panel: #fff; --text: #1b2330; --soft: #5d6878; --line: #e3e7ec;
  --good: #17794a; --warn: #d98e04; --bad: #cf2f3a; --accent: #2457c5;
  --none: #edf0f4; --near: #bcd3f7; --far: #7fa8ec; --farther: #4577cf; --on-link: #14233f; --on-dark: #fff;
}
@media (prefers-color-scheme: dark) {
  :root {
    --page: #11151b; --panel: #1a2028; --text: #e4e8ee; --soft: #96a1b1; --line: #2a323d;
    --good: #4cc38a; --warn: #e0a030; --bad: #f2616b; --accent: #8ab4ff;
    --none: #232b35; --near: #2c4a7c; --far: #4470b8; --farther: #78a5ec; --on-link: #e8effc; --on-dark: #11151b;
  }
}
* { box-sizing: border-box; }
body {
  margin: 0 auto; padding: 24px; max-width: 1440px;
  background: var(--page); color: var(--text); font: 14px/1.5 system-ui, sans-serif;
}
header { display: flex; flex-wrap: wrap; align-items: baseline; gap: 4px 16px; }
h1 { margin: 0; font-size: 22px; }
h2 { margin: 0 0 8px; font-size: 15px; }
#status .id { font-weight: normal; }
#status, small, .empty, h2 span, figcaption { color: var(--soft); font-weight: normal; }
a { color: inherit; text-decoration-color: var(--soft); text-underline-offset: 3px; }
a:hover { color: var(--accent); }
.id, .name { font-weight: 600; overflow-wrap: anywhere; }
.id {
  display: inline-block; max-width: min(40ch, 60vw); overflow: hidden;
  text-overflow: ellipsis; white-space: nowrap; vertical-align: bottom;
}
.bad { color: var(--bad); }
.good { color: var(--good); }
#facts { display: flex; flex-wrap: wrap; gap: 8px 40px; margin: 16px 0; }
#facts strong { display: block; font-size: 26px; line-height: 1.2; font-variant-numeric: tabular-nums; }
#facts span { color: var(--soft); }
section {
  min-width: 0; padding: 16px; background: var(--panel);
  border: 1px solid var(--line); border-radius: 8px;
}
main { display: flex; flex-wrap: wrap; gap: 16px; }
main > * { flex: 1 1 400px; }
main > .wide { flex-basis: 100%; min-width: 0; }
.legend { display: flex; flex-wrap: wrap; gap: 4px 16px; color: var(--soft); }
.legend i { display: inline-block; width: 12px; height: 12px; margin-right: 6px; border-radius: 2px; vertical-align: -1px; }
.near { background: var(--near); }
.far { background: var(--far); }
.farther { background: var(--farther); }
.slow { background: var(--warn); }
.scroll { max-height: 560px; overflow: auto; }
table { width: 100%; border-collapse: collapse; }
th {
  position: sticky; top: 0; background: var(--panel); color: var(--soft);
  font-weight: normal; text-align: left; white-space: nowrap;
}
td { overflow-wrap: anywhere; }
#nodes td:nth-child(2) { white-space: nowrap; }
th, td { padding: 4px 12px 4px 0; border-bottom: 1px solid var(--line); vertical-align: top; }
.number { text-align: right; font-variant-numeric: tabular-nums; white-space: nowrap; }
.number + :not(.number) { padding-left: 12px; }
.troubles { color: var(--soft); }
.dot {
  display: inline-block; width: 8px; height: 8px; margin-right: 8px;
  border-radius: 50%; background: var(--good);
}
.troubled { background: var(--warn); }
.lost { background: var(--bad); }
.other { background: var(--soft); }
td:first-child { white-space: nowrap; }
#failed, #consumers, #dead-letters, #largest, #rows-form, #rows-hint, #rows-more { margin-top: 12px; }
#rows-form, .owners { display: flex; flex-wrap: wrap; gap: 4px 12px; }
.owners > * { white-space: nowrap; }
#rows-note { margin: 4px 0; }
#rows td:first-child { white-space: normal; width: 30%; }
#failed td { min-width: 9ch; }
#consumers td:last-child { width: 40%; min-width: 24ch; }
#failed td:last-child { text-align: right; }
#failed button { overflow-wrap: normal; }
input, select {
  font: inherit; color: inherit; background: var(--page); min-width: 0; max-width: 100%;
  border: 1px solid var(--line); border-radius: 4px; padding: 2px 8px;
}
button.key { border: 0; padding: 0; text-align: left; }
[hidden] { display: none !important; }
#warnings td:nth-child(2) small { white-space: nowrap; }
#warnings td:last-child { white-space: pre-wrap; }
#failed:empty, #consumers:empty, #dead-letters:empty, #largest:empty { display: none; }
button {
  font: inherit; color: var(--accent); background: none;
  border: 1px solid var(--line); border-radius: 4px; padding: 2px 8px; cursor: pointer;
}
@media (max-width: 600px) {
  body, section { padding: 12px; }
  #facts { gap: 8px 24px; }
  th, th.number { white-space: normal; vertical-align: bottom; }
  th, td { padding-right: 8px; }
  .troubles { white-space: nowrap; }
  #warnings td:nth-child(-n+2) { display: inline-block; margin-right: 8px; }
  :is(#failed, #warnings) thead { display: none; }
  :is(#failed, #warnings) tr { display: block; padding: 8px 0; border-bottom: 1px solid var(--line); }
  :is(#failed, #warnings) td { display: block; padding: 0; border: 0; }
}
figure, p { margin: 0; }
canvas { display: block; width: 100%; object-fit: contain; object-position: 0 0; }
figcaption { min-height: 42px; margin-top: 8px; overflow-wrap: anywhere; }
`;

const BODY = `<header>
<h1>Cluster <span id="cluster"></span></h1><span id="status">connecting…</span>
</header>
<div id="facts"></div>
<main>
<ul class="wide" id="outages" hidden></ul>
<section class="wide" id="trends-section" hidden><h2>Backlogs <span id="trends-span"></span></h2><ul id="trends"></ul><p id="trends-note"></p></section>
<section class="wide" id="problems-section"><h2 id="problems-title">Problems</h2><ul id="problems" class="problems"></ul></section>
<section class="wide" id="queues-section" hidden><h2>Queues</h2><div id="queues" class="scroll"></div><div id="failed" class="scroll"></div></section>
<section class="wide" id="topics-section" hidden><h2>Topics</h2><div id="topics" class="scroll"></div><div id="consumers" class="scroll"></div><div id="dead-letters" class="owners"></div></section>
${WORKFLOW_SECTION}
<section class="wide" id="objects-section" hidden><h2>Objects</h2><div id="objects" class="scroll"></div><div id="largest" class="scroll"></div>
<form id="rows-form" hidden><select id="rows-name" aria-label="Objects"></select><input id="rows-key" aria-label="Key" placeholder="key" required autocomplete="off" autocapitalize="off"><button>Show rows</button></form>
<p id="rows-hint" class="empty" hidden>To read rows here, give the dashboard a credential.</p>
<p id="rows-note" role="status"></p><div id="rows" class="scroll"></div><button id="rows-more" hidden>More rows</button></section>
<section class="wide"><h2>Nodes</h2><div id="nodes" class="scroll"></div></section>
<section id="links-section" hidden><h2>Connections <span>rows send, columns receive</span></h2>
<figure><canvas id="links" role="img" aria-label="Connections between all nodes"></canvas><figcaption id="link">Point at a cell for details.</figcaption></figure>
<p class="legend"><span><i class="near"></i>under 5 ms</span><span><i class="far"></i>under 50 ms</span><span><i class="farther"></i>longer</span><span><i class="slow"></i>slow</span><span><i class="lost"></i>no connection, or events dropped</span></p>
</section>
<section id="events-section" hidden><h2>Events</h2><div id="events" class="scroll"></div></section>
<section id="states-section" hidden><h2>Replicated state</h2><div id="states" class="scroll"></div></section>
<section class="wide" id="warnings-section" hidden><h2>Last warnings</h2><div id="warnings" class="scroll"></div></section>
</main>`;

/** Returns the dashboard. The browser runs only the script of this response. */
export function pageResponse(): Response {
  const nonce = crypto.randomUUID();
  const policy = [
    "default-src 'none'",
    `script-src 'nonce-${nonce}'`,
    `style-src 'nonce-${nonce}'`,
    ...["connect-src 'self'", "base-uri 'none'"],
    ...["form-action 'none'", "frame-ancestors 'none'"],
  ];
  const page = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>devts</title>
<style nonce="${nonce}">${STYLE}${WORKFLOW_STYLE}${OVERVIEW_STYLE}</style>
${BODY}
<script nonce="${nonce}">${PAGE_SCRIPT}</script>
</html>
`;
  return new Response(page, {
    headers: {
      "content-type": "text/html; charset=utf-8",
      "content-security-policy": policy.join("; "),
      "cache-control": "no-store",
      "referrer-policy": "no-referrer",
      "x-content-type-options": "nosniff",
    },
  });
}
