/** The style of the top of the dashboard: outages, backlogs and problems. */

export const OVERVIEW_STYLE = `
#outages, #trends, .problems { margin: 0; padding: 0; list-style: none; }
.problems li, #trends-note.fine:not(:empty) { padding: 4px 0 4px 12px; border-left: 3px solid var(--warn); margin: 4px 0; overflow-wrap: anywhere; }
.problems .severe { border-color: var(--bad); }
.problems .fine, #trends-note.fine:not(:empty) { border-color: var(--good); }
#outages { display: grid; grid-template-columns: minmax(0, 1fr); gap: 16px; }
#outages > li {
  --tone: var(--warn); padding: 16px; overflow-wrap: anywhere;
  background: color-mix(in srgb, var(--tone) 8%, var(--panel)); border: 1px solid var(--tone); border-radius: 8px;
}
#outages > .severe { --tone: var(--bad); }
#outages h2 { margin: 0 0 4px; font-size: 18px; }
#outages summary { margin-top: 8px; width: fit-content; color: var(--accent); cursor: pointer; }
#trends li {
  --tone: var(--soft); display: grid; grid-template-columns: 84px minmax(0, 2fr) minmax(0, 3fr) minmax(0, 3fr);
  align-items: center; gap: 4px 16px; padding: 8px 0; border-top: 1px solid var(--line);
}
#trends .growing { --tone: var(--bad); }
#trends .stuck { --tone: var(--warn); }
#trends .shrinking { --tone: var(--good); }
#trends .state { background: var(--tone); text-align: center; }
#trends small { display: block; font-size: 13px; }
.chart { display: flex; align-items: flex-end; gap: 1px; height: 36px; }
.chart i { flex: 1; min-height: 1px; background: var(--tone); }
.chart .unknown { background: var(--line); }
@media (max-width: 600px) {
  #outages > li { padding: 12px; }
  #trends li { grid-template-columns: 84px minmax(0, 1fr); }
  #trends li > :nth-child(n+3) { grid-column: 1 / -1; }
}
`;
