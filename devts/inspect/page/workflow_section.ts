/** The style and the markup of the dashboard's section for workflows. */

export const WORKFLOW_STYLE = `
#runs, #run, #run-form { margin-top: 12px; }
#runs:empty, #run:empty, #timeline:empty { display: none; }
#runs { max-height: 220px; }
#runs td:nth-child(2) { white-space: nowrap; }
#runs td:last-child { width: 60%; max-width: 0; }
#run-form { display: flex; flex-wrap: wrap; gap: 4px 12px; }
#run { padding-top: 12px; border-top: 1px solid var(--line); }
#run h3 { display: flex; flex-wrap: wrap; align-items: baseline; gap: 4px 12px; margin: 0 0 4px; font-size: 15px; }
#run h3 button { margin-left: auto; font-size: 14px; font-weight: normal; }
#run > p { overflow-wrap: anywhere; }
.brief, .timeline .step { display: block; overflow: hidden; text-overflow: ellipsis; white-space: nowrap; }
.state { padding: 0 8px; border-radius: 10px; color: var(--on-dark); font-size: 13px; }
.is-done { background: var(--good); }
.is-running { background: var(--accent); }
.is-failed { background: var(--bad); }
.is-blocked, .is-retried { background: var(--warn); }
.is-cancelled { background: var(--soft); }
.is-waited { background: var(--far); }
.is-waiting { background: var(--near); box-shadow: inset 0 0 0 1px var(--accent); }
.timeline { margin-top: 8px; }
.timeline > div { display: grid; grid-template-columns: minmax(0, 2fr) minmax(0, 7fr) minmax(0, 4fr); gap: 0 12px; }
.timeline > div > span { padding: 3px 0; overflow-wrap: anywhere; }
.timeline > div:not(.axis):hover { background: var(--page); }
.timeline .track { position: relative; min-height: 27px; margin-right: 4px; }
.track i { position: absolute; top: 0; bottom: 0; font-style: normal; }
.track .bar { top: 7px; height: 13px; min-width: 4px; border-radius: 3px; }
.track .fold { background: var(--none); border: dashed var(--line); border-width: 0 1px; }
.timeline .axis { position: sticky; top: 0; z-index: 1; background: var(--panel); }
.axis i { color: var(--soft); font-size: 12px; line-height: 24px; text-align: center; white-space: nowrap; }
.axis .span { bottom: 4px; border-bottom: 1px solid var(--soft); }
@media (max-width: 600px) {
  .timeline > div { grid-template-columns: minmax(0, 2fr) minmax(0, 3fr); }
  .timeline .track { grid-column: 1 / -1; order: 1; }
  .timeline > div > span:last-child { text-align: right; }
  .axis > span:not(.track), #runs td:last-child, #runs th:last-child { display: none; }
  #runs td:first-child { white-space: normal; }
}
`;

export const WORKFLOW_SECTION =
  `<section class="wide" id="workflows-section" hidden><h2>Workflows</h2><div id="workflows" class="scroll"></div>
<form id="run-form"><select id="run-workflow" aria-label="Workflow"></select><input id="run-id" aria-label="Id of a run" placeholder="id of a run" required autocomplete="off" autocapitalize="off"><button>Show steps</button></form>
<div id="runs" class="scroll"></div><div id="run"></div><div id="timeline" class="timeline scroll"></div></section>`;
