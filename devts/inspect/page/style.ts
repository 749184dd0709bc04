/** The style of the dashboard. A class `is-STATE` sets `--tone`, from which badges, bars and notices take their colour. */
export const STYLE = `
:root {
  color-scheme: light dark;
  --page: #f5f6f8; --panel: #fff; --text: #1b2330; --soft: #5d6878; --line: #e1e5eb;
  --good: #157045; --warn: #965b00; --bad: #c22530; --accent: #2457c5; --tone: var(--soft);
}
@media (prefers-color-scheme: dark) {
  :root {
    --page: #11151b; --panel: #1a2028; --text: #e4e8ee; --soft: #96a1b1; --line: #2c3541;
    --good: #4cc38a; --warn: #e0a030; --bad: #ff7b84; --accent: #8ab4ff;
  }
}
.is-done, .is-ready, .is-shrinking { --tone: var(--good); }
.is-running, .is-waiting, .is-waited { --tone: var(--accent); }
.is-blocked, .is-retried, .is-stuck, .is-paused { --tone: var(--warn); }
.is-failed, .is-growing { --tone: var(--bad); }

* { box-sizing: border-box; }
body { margin: 0; background: var(--page); color: var(--text); font: 14px/1.5 system-ui, sans-serif; overflow-wrap: anywhere; }
h1, h2, p, dl, dd, ul, ol, pre { margin: 0; padding: 0; list-style: none; }
h1 { font-size: 22px; line-height: 1.3; }
h2 { font-size: 15px; color: var(--text); }
h1, h2, b { font-weight: 600; }
a, b, code { unicode-bidi: isolate; }
a { color: var(--accent); text-decoration: none; }
a:hover { text-decoration: underline; }
:focus-visible { outline: 2px solid var(--accent); outline-offset: 2px; }
small, dt, th, footer, .soft { color: var(--soft); font-weight: normal; }
small, dt, th, footer { font-size: 13px; }
.bad { color: var(--bad); }
time { white-space: nowrap; }
code, pre { font: 12.5px/1.6 ui-monospace, monospace; }
pre { max-height: 400px; padding: 8px 12px; overflow: auto; background: var(--page); border-radius: 6px; }
pre, .lines { white-space: pre-wrap; }
summary, button { cursor: pointer; }
input, button, .pager a { padding: 5px 12px; border: 1px solid var(--line); border-radius: 6px; font: inherit; color: inherit; background: var(--panel); white-space: nowrap; }
input { width: 100%; background: var(--page); }
button:hover, .pager a:hover { border-color: var(--soft); text-decoration: none; }
button:disabled { opacity: .5; }
button[type=submit] { background: var(--tone); color: var(--panel); border-color: var(--tone); }

header, main, footer { padding: 20px max(24px, 50% - 640px); }
header, .filters, .title, .actions, .pager, .tabs, .labels { display: flex; flex-wrap: wrap; align-items: center; gap: 8px; }
header { gap: 8px 20px; padding-block: 10px; background: var(--panel); border-bottom: 1px solid var(--line); }
header > b { font-size: 17px; }
form[role=search] { flex: 0 1 380px; margin-left: auto; }
main, #outages, dialog form { display: grid; grid-template-columns: minmax(0, 1fr); gap: 16px; }
main:focus-visible { outline: none; }
footer { padding-top: 0; }
section { min-width: 0; padding: 14px 16px; overflow-x: auto; background: var(--panel); border: 1px solid var(--line); border-radius: 8px; }
section > :is(h2, .tabs, .filters), section .notice { margin-bottom: 10px; }
.columns { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 380px), 1fr)); gap: 16px; }
.features { grid-template-columns: repeat(auto-fit, minmax(min(100%, 460px), 1fr)); }
:is(.columns, .pager, .actions, dl):empty { display: none; }
.title { gap: 2px 12px; }
.title nav { width: 100%; }
.title nav a::after { content: "/"; display: inline-block; margin: 0 8px; color: var(--soft); }
.actions { margin-left: auto; justify-content: end; }
.pager { margin-top: 12px; }
.pager button { margin-right: auto; }
.tabs, .labels { gap: 4px; }
.tabs a { padding: 5px 10px; border-radius: 6px; color: var(--soft); }
.tabs [aria-current=true] { color: var(--text); background: color-mix(in srgb, var(--accent) 14%, transparent); }
.labels a { padding: 0 8px; border: 1px solid var(--line); border-radius: 6px; background: var(--panel); }
dl { display: flex; flex-wrap: wrap; gap: 10px 36px; }
.large dd { font-size: 21px; font-variant-numeric: tabular-nums; }
.id { display: inline-block; max-width: min(28ch, 70vw); overflow: hidden; text-overflow: ellipsis; white-space: nowrap; vertical-align: bottom; }
.badge, .notice, #links td { background: color-mix(in srgb, var(--tone) 11%, var(--panel)); }
.badge { padding: 1px 9px; border-radius: 12px; color: var(--tone); font-size: 12.5px; font-weight: 600; text-align: center; white-space: nowrap; }
.notice { display: block; padding: 10px 16px; border: 1px solid color-mix(in srgb, var(--tone) 40%, var(--panel)); border-radius: 8px; }
#result { position: fixed; right: 16px; bottom: 16px; margin-left: 16px; pointer-events: none; }
dialog { width: 480px; padding: 20px; color: inherit; background: var(--panel); border: 1px solid var(--line); border-radius: 10px; }
dialog::backdrop { background: #0008; }

table { width: 100%; border-collapse: collapse; }
th { text-align: left; overflow-wrap: normal; }
th, td { padding: 5px 16px 5px 0; vertical-align: baseline; }
td { border-top: 1px solid var(--line); }
:is(th, td):last-child { padding-right: 0; }
.items td:not(.number) { min-width: 11ch; }
.items td:has(code, .bad) { min-width: 20ch; }
.items time { white-space: normal; }
.number + :not(.number) { padding-left: 12px; }
.number, .buttons { text-align: right; font-variant-numeric: tabular-nums; overflow-wrap: normal; }
.buttons .actions { flex-wrap: nowrap; }
td button { padding: 1px 10px; }
:is(#rows, #log) td:last-child { width: 75%; }
#related, #warnings { max-height: 50vh; overflow: auto; }
#links table { width: auto; }
#links :is(td, thead th) { padding: 6px 10px; border: 2px solid var(--panel); text-align: center; color: var(--tone); }
#links :is(td, th) { white-space: nowrap; }

.problems li { margin-top: 6px; padding-left: 12px; border-left: 3px solid var(--tone); }
.trends li { display: grid; grid-template-columns: 92px 2fr 3fr 3fr; align-items: center; gap: 4px 16px; padding: 4px 0; }
.chart { display: flex; align-items: flex-end; gap: 1px; height: 30px; }
.chart i { flex: 1; min-height: 1px; background: var(--tone); }
.chart .unknown { background: var(--line); }

.timeline li { display: grid; grid-template-columns: minmax(0, 2fr) minmax(0, 5fr) minmax(0, 6fr); gap: 0 20px; }
.timeline li + li { border-top: 1px solid var(--line); }
.timeline li > * { padding: 6px 0; }
.timeline div > code { display: block; }
.child { margin-right: 10px; }
.track { position: relative; min-height: 26px; }
.track i { position: absolute; top: 0; bottom: 0; color: var(--soft); font-size: 12px; font-style: normal; text-align: center; white-space: nowrap; }
.track .bar { top: 10px; height: 13px; min-width: 4px; border-radius: 3px; background: var(--tone); }
.bar.is-waited { opacity: .45; }
.fold { background: var(--page); border-inline: 1px dashed var(--line); }

@media (max-width: 700px) {
  header, main, footer, section { padding: 12px; }
  form[role=search] { flex-basis: 100%; }
  input { font-size: 16px; }
  dl { gap: 8px 24px; }
  .features :is(th, td) { padding-right: 6px; }
  .features th { font-size: 12px; }
  .features :is(th, td):last-child, .items thead, .items td:empty, .axis > :first-child { display: none; }
  .items tr { display: flex; flex-wrap: wrap; gap: 2px 14px; padding: 8px 0; border-top: 1px solid var(--line); }
  .items tr td[data-head] { min-width: 0; padding: 0; border: 0; text-align: left; }
  .items td:first-child, :is(#rows, #log) td:last-child { width: 100%; }
  .items td + td:not(:has(b, pre, code, .labels, .badge, .bad, .lines))::before { content: attr(data-head) " "; color: var(--soft); }
  .trends li { grid-template-columns: 92px 1fr; }
  .timeline li { grid-template-columns: minmax(0, 2fr) minmax(0, 3fr); }
  .trends li > :nth-child(n+3), .timeline li > div { grid-column: 1 / -1; padding-top: 0; }
  .track { grid-column: 2; }
}
`;
