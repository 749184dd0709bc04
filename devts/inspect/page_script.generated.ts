// deno-fmt-ignore-file
// Written by `deno task generate`. Run that again after a change of the sources, or a merge conflict here.

/** The script of the dashboard. */
export const PAGE_SCRIPT: string = `(() => {
  // devts/inspect/page_elements.ts
  function pageElements(document2, base) {
    function find(id) {
      const element = document2.getElementById(id);
      if (element === null) throw new Error(\`The page has no element "\${id}"\`);
      return element;
    }
    function make(tag, className, ...children) {
      const element = document2.createElement(tag);
      element.className = className;
      element.append(...children);
      return element;
    }
    function nodeName(id) {
      const isRandom = /^[0-9a-f]{32}$/.test(id);
      const name = make("a", "id", isRandom ? id.slice(0, 8) : id);
      name.title = id;
      name.href = \`\${base}explain/\${encodeURIComponent(id)}\`;
      return name;
    }
    function rounded(value) {
      const digits = value > 0 && value < 10 ? 1 : 0;
      return value.toLocaleString("en", { maximumFractionDigits: digits });
    }
    function counted(count, noun) {
      return \`\${rounded(count)} \${noun}\${count === 1 ? "" : "s"}\`;
    }
    function size(bytes) {
      if (bytes < 1024) return \`\${bytes} B\`;
      if (bytes < 1048576) return \`\${rounded(bytes / 1024)} KB\`;
      if (bytes < 2 ** 30) return \`\${rounded(bytes / 1048576)} MB\`;
      return \`\${rounded(bytes / 2 ** 30)} GB\`;
    }
    function time(ms) {
      const seconds = Math.floor(ms / 1e3);
      if (seconds < 60) return \`\${seconds} s\`;
      if (seconds < 3600) return \`\${Math.floor(seconds / 60)} min\`;
      if (seconds < 86400) return \`\${Math.floor(seconds / 3600)} h\`;
      return \`\${Math.floor(seconds / 86400)} d\`;
    }
    function table(id, heads, rows, empty) {
      if (rows.length === 0) {
        find(id).replaceChildren(...empty ? [make("p", "empty", empty)] : []);
        return;
      }
      const isNumber = (text) => typeof text === "string" && /^[\\d–]/.test(text);
      const head = make(
        "tr",
        "",
        ...heads.map(
          (text, at) => make("th", isNumber(rows[0]?.[at] ?? "") ? "number" : "", text)
        )
      );
      const body = rows.map(
        (row) => make(
          "tr",
          "",
          ...row.map((cell) => make("td", isNumber(cell) ? "number" : "", cell))
        )
      );
      find(id).replaceChildren(
        make("table", "", make("thead", "", head), make("tbody", "", ...body))
      );
    }
    return { find, make, nodeName, rounded, counted, size, time, table };
  }

  // devts/inspect/page_history.ts
  function pageHistory() {
    let before = /* @__PURE__ */ new Map();
    function rate(id, uptime, value, old = 0) {
      const last = before.get(id);
      if (last === void 0 || uptime <= last.uptime) return 0;
      return Math.max(0, value - old) * 1e3 / (uptime - last.uptime);
    }
    return {
      get hasRates() {
        return before.size > 0;
      },
      rateOf(id, { uptime, counters }, counter) {
        const old = before.get(id)?.counters[counter];
        return rate(id, uptime, counters[counter] ?? 0, old);
      },
      eventRate: (id, { uptime }, name, sent) => rate(id, uptime, sent, before.get(id)?.events.get(name)),
      remember({ nodes }) {
        before = new Map(
          nodes.flatMap(
            ({ id, view }) => view === null ? [] : [[id, {
              uptime: view.uptime,
              counters: view.counters,
              events: new Map(view.events.map(({ name, sent }) => [name, sent]))
            }]]
          )
        );
      }
    };
  }

  // devts/inspect/page_links.ts
  function pageLinks({ find, rounded, size }, document2, window2) {
    function showLinks({ nodes, links }) {
      const canvas = find("links");
      const drawing = canvas.getContext("2d");
      if (drawing === null) return;
      const count = nodes.length;
      const label = count <= 24 ? 96 : 0;
      const top = label > 0 ? 20 : 0;
      const cell = Math.min(
        56,
        Math.max(2, (canvas.clientWidth - label) / count)
      );
      const height = top + cell * count;
      canvas.width = canvas.clientWidth * window2.devicePixelRatio;
      canvas.height = height * window2.devicePixelRatio;
      canvas.style.height = \`\${height}px\`;
      drawing.scale(window2.devicePixelRatio, window2.devicePixelRatio);
      const styles = window2.getComputedStyle(document2.documentElement);
      const color = (name) => styles.getPropertyValue(\`--\${name}\`);
      const byPair = new Map(
        links.map((link) => [link[0] * count + link[1], link])
      );
      const lost = new Set(
        nodes.flatMap(
          ({ view }, from) => (view?.lost ?? []).map(
            ({ id }) => from * count + nodes.findIndex((node) => node.id === id)
          )
        )
      );
      drawing.font = "12px system-ui, sans-serif";
      drawing.textBaseline = "middle";
      for (let from = 0; from < count; from++) {
        const y = top + from * cell;
        if (label > 0) {
          drawLabels(
            drawing,
            nodes[from],
            from,
            { label, top, cell },
            color("soft")
          );
        }
        for (let to = 0; to < count; to++) {
          if (from === to) continue;
          const link = byPair.get(from * count + to) ?? (nodes[from]?.view === null ? byPair.get(to * count + from) : void 0);
          const isLost = lost.has(from * count + to);
          const place = { x: label + to * cell, y, cell };
          drawCell(drawing, link, isLost, place, color);
        }
      }
      if (cell < 6) {
        drawing.fillStyle = color("bad");
        for (const pair of lost) {
          const [x, y] = [pair % count, Math.floor(pair / count)];
          drawing.fillRect(label + x * cell - 2, top + y * cell - 2, 6, 6);
        }
      }
      canvas.onmousemove = ({ offsetX, offsetY }) => {
        const from = Math.floor((offsetY - top) / cell);
        const to = Math.floor((offsetX - label) / cell);
        const [a, b] = [nodes[from], nodes[to]];
        if (!a || !b || a === b) return;
        const text = linkText(a, b, byPair.get(from * count + to));
        find("link").textContent = text;
      };
    }
    function linkText(from, to, link) {
      const state = link === void 0 ? from.view?.lost.find(({ id }) => id === to.id)?.why ?? "no connection" : \`\${link[2]}, \${size(link[3])} queued\` + (link[4] < 0 ? "" : \`, round trip \${link[4]} ms\`);
      return \`\${from.id} \\u2192 \${to.id}: \${state}\`;
    }
    function drawCell(drawing, link, isLost, { x, y, cell }, color) {
      const gap = cell > 8 ? 2 : cell > 4 ? 1 : 0;
      const side = Math.ceil(cell) - gap;
      drawing.fillStyle = color(isLost ? "bad" : colorOf(link));
      drawing.fillRect(Math.round(x), Math.round(y), side, side);
      if (cell < 34 || link === void 0) return;
      const isDark = ["farther", "warn", "bad"].includes(colorOf(link));
      drawing.fillStyle = color(isDark ? "on-dark" : "on-link");
      drawing.textAlign = "center";
      drawing.fillText(valueOf(link), x + cell / 2 - 1, y + cell / 2, cell - 4);
    }
    function drawLabels(drawing, node, at, { label, top, cell }, color) {
      const id = node?.id ?? "";
      drawing.fillStyle = color;
      drawing.textAlign = "left";
      const name = id.length > 11 ? \`\${id.slice(0, 9)}\\u2026\` : id;
      drawing.fillText(
        \`\${at + 1}  \${name}\`,
        0,
        top + (at + 0.5) * cell,
        label - 8
      );
      drawing.textAlign = "center";
      drawing.fillText(String(at + 1), label + (at + 0.5) * cell, top / 2);
    }
    function colorOf(link) {
      if (link === void 0) return "none";
      const [, , state, , roundTrip] = link;
      if (state === "dropping") return "bad";
      if (state !== "open") return "warn";
      return roundTrip < 5 ? "near" : roundTrip < 50 ? "far" : "farther";
    }
    function valueOf([, , , queued, roundTrip]) {
      if (queued > 65536) return size(queued);
      if (roundTrip < 0) return "";
      return roundTrip < 1e3 ? \`\${rounded(roundTrip)} ms\` : \`\${rounded(roundTrip / 1e3)} s\`;
    }
    return showLinks;
  }

  // devts/inspect/page_nodes.ts
  function pageNodes({ make, nodeName, rounded, size, table, time }, history, problems) {
    const CONDITIONS = {
      alive: "alive",
      suspect: "does not answer",
      stranger: "not a member",
      failed: "failed",
      left: "left"
    };
    function showNodes({ self, nodes, links }, recent) {
      const waiting = /* @__PURE__ */ new Map();
      for (const [, to, , queued] of links) {
        waiting.set(to, (waiting.get(to) ?? 0) + queued);
      }
      const own = nodes.find(({ id }) => id === self)?.view;
      const lost = new Set(own?.lost.map(({ id }) => id));
      let total = 0;
      const rows = nodes.map(({ id, member, isSilent, view }, at) => {
        const perSecond = (counter) => view === null ? 0 : history.rateOf(id, view, counter);
        const sent = perSecond("sent");
        total += sent;
        const troubles = problems.texts((name2) => view?.counters[name2] ?? 0);
        const isLost = member === "failed" || member === "suspect";
        const condition = isLost || view === null ? CONDITIONS[member] ?? member : view.state;
        const className = isLost ? "dot lost" : view !== null && view.state !== "ready" ? "dot other" : isSilent || recent.has(id) ? "dot troubled" : "dot";
        const name = make("span", "", make("i", className), nodeName(id));
        if (id === self) name.append(make("small", "", " this node"));
        const queued = waiting.get(at) ?? 0;
        const cells = view === null ? [
          condition,
          "\\u2013",
          "\\u2013",
          "\\u2013",
          "\\u2013",
          size(queued),
          silence(member, isSilent, lost.has(id))
        ] : [
          condition,
          time(view.uptime),
          rounded(sent),
          rounded(perSecond("received")),
          rounded(view.running),
          size(queued),
          make("span", "troubles", troubles.join(" \\xB7 "))
        ];
        const order = (isLost || isSilent ? -1e12 : 0) - (recent.get(id)?.size ?? 0) * 1e10 - queued;
        return { order, cells: [name, ...cells] };
      });
      table(
        "nodes",
        [
          "node",
          "state",
          "up",
          "sent/s",
          "received/s",
          "handlers",
          "send queue",
          "since start"
        ],
        rows.sort((a, b) => a.order - b.order).map(({ cells }) => cells),
        ""
      );
      return total;
    }
    function silence(member, isSilent, isLost) {
      if (isSilent) return make("span", "bad", "does not answer in time");
      const why = isLost ? "unreachable from this node" : "does not use inspect()";
      return make("span", "troubles", member === "alive" ? why : "");
    }
    return showNodes;
  }

  // devts/inspect/page_objects.ts
  function pageObjects({ find, make, counted, nodeName, rounded, size, table }, rows) {
    const NAMED = 5;
    function sum(reports, field) {
      return reports.reduce((total, report) => total + report[field], 0);
    }
    function ownersOf(reports) {
      const owners = reports.filter(({ owned }) => owned > 0);
      if (owners.length > NAMED) {
        return make("span", "", counted(owners.length, "node"));
      }
      return make(
        "span",
        "owners",
        ...owners.map(
          ({ id, owned }) => make("span", "", nodeName(id), \` \${owned}\`)
        )
      );
    }
    function showLargest(reports, canRead) {
      const largest = reports.flatMap(
        ({ id, name, largest: largest2 }) => largest2.map(([key, length]) => ({ id, name, key, length }))
      ).sort((a, b) => b.length - a.length).slice(0, 5);
      table(
        "largest",
        ["objects", "largest keys", "owner", "size"],
        largest.map(({ id, name, key, length }) => {
          const cell = make(canRead ? "button" : "span", "key", key);
          if (canRead) cell.onclick = () => rows.open(name, key);
          return [make("b", "name", name), cell, nodeName(id), size(length)];
        }),
        ""
      );
    }
    function problemsOf(name, reports) {
      const problems = [];
      const partitions = Math.max(...reports.map((one) => one.partitions));
      const add = (isSevere, count, ...why) => {
        if (count === 0) return;
        const which = partitions > 1 ? \`, \${count} of \${partitions} partitions\` : "";
        problems.push({
          isSevere,
          parts: [make("b", "name", name), \`\${which}: \`, ...why]
        });
      };
      const worst = reports.reduce((a, b) => b.ownerless > a.ownerless ? b : a);
      add(
        true,
        worst.ownerless,
        "no owner answers ",
        nodeName(worst.id),
        ", so calls wait"
      );
      for (const { id, blocked } of reports) {
        add(
          true,
          blocked,
          nodeName(id),
          " does not reach a majority of the replicas, so calls wait"
        );
      }
      if (reports.some(({ isFrozen }) => isFrozen)) {
        add(
          true,
          partitions,
          "frozen by a move or an unfinished restore, so calls are refused"
        );
      }
      add(
        false,
        sum(reports, "underReplicated"),
        "fewer replicas than configured"
      );
      return problems;
    }
    function storageProblems({ nodes }) {
      const problems = [];
      const add = (isSevere, ids, text) => {
        const [first] = ids;
        if (first === void 0) return;
        const more = ids.length > 1 ? \` and \${counted(ids.length - 1, "more node")}\` : "";
        problems.push({ isSevere, parts: [nodeName(first), \`\${more} \${text}\`] });
      };
      add(
        true,
        nodes.filter(({ view }) => view?.isDatabaseDown).map(({ id }) => id),
        "cannot use the database; the last warnings have the cause"
      );
      const missing = nodes.map(({ view }) => view?.missingVoters ?? 0);
      const most = Math.max(1, ...missing);
      add(
        false,
        nodes.filter((_, at) => missing[at] === most).map(({ id }) => id),
        \`cannot reach \${counted(most, "voter")}, so the cluster tolerates fewer failures\`
      );
      return problems;
    }
    return (cluster) => {
      const { nodes, queues = [], canRetry: canRead = false } = cluster;
      const byName = /* @__PURE__ */ new Map();
      for (const { id, view } of nodes) {
        for (const one of view?.objects ?? []) {
          byName.set(one.name, [...byName.get(one.name) ?? [], { ...one, id }]);
        }
      }
      const shown = [...byName].filter(
        ([name]) => !queues.some((queue) => queue.name === name)
      );
      find("objects-section").hidden = shown.length === 0;
      table(
        "objects",
        ["objects", "partitions by owner", "in memory", "waiting calls"],
        shown.map(([name, reports]) => [
          make("b", "name", name),
          ownersOf(reports),
          rounded(sum(reports, "objects")),
          rounded(sum(reports, "waiting"))
        ]),
        ""
      );
      showLargest(shown.flatMap(([, reports]) => reports), canRead);
      rows.offer(shown.map(([name]) => name), canRead);
      return [
        ...storageProblems(cluster),
        ...[...byName].flatMap(([name, reports]) => problemsOf(name, reports))
      ];
    };
  }

  // devts/inspect/page_problems.ts
  function pageProblems({ nodeName, rounded, size }, now) {
    const TROUBLES = [
      ["handlerErrors", "handler error", "handler errors"],
      ["handlersStuck", "stuck handler", "stuck handlers"],
      ["dropped", "event dropped", "events dropped"],
      ["missed", "event missed", "events missed"],
      ["overflowed", "event overflowed", "events overflowed"],
      ["deliveriesFailed", "failed delivery", "failed deliveries"],
      ["undelivered", "message lost", "messages lost"],
      ["unhandled", "event without handler", "events without handler"],
      ["invalid", "invalid event", "invalid events"],
      ["refused", "refused connection", "refused connections"]
    ];
    const minute = [];
    function lost({ nodes }) {
      const byNode = /* @__PURE__ */ new Map();
      for (const { id, view } of nodes) {
        for (const lost2 of view?.lost ?? []) {
          const known = byNode.get(lost2.id) ?? { from: [], why: lost2.why };
          known.from.push(id);
          byNode.set(lost2.id, known);
        }
      }
      return [...byNode].flatMap(([id, { from, why }]) => {
        const [first = ""] = from;
        const reason = why.replace("cannot be dialled: Cannot connect to ", "");
        if (from.length > 1) {
          const who = \`\${from.length} nodes have no connection to \`;
          return [{ isSevere: true, parts: [who, nodeName(id), \`: \${reason}\`] }];
        }
        const isMutual = byNode.get(first)?.from.join() === id;
        if (isMutual && first < id) return [];
        const parts = isMutual ? [nodeName(id), " and ", nodeName(first), " have no connection"] : [nodeName(first), " has no connection to ", nodeName(id)];
        return [{ isSevere: true, parts: [...parts, \`: \${reason}\`] }];
      });
    }
    function slow({ nodes, links }) {
      const byNode = /* @__PURE__ */ new Map();
      for (const link of links) {
        const [, to, state] = link;
        if (state === "open" || state === "closing") continue;
        byNode.set(to, [...byNode.get(to) ?? [], link]);
      }
      return [...byNode].map(([to, slow2]) => {
        const queued = slow2.reduce((sum, [, , , bytes]) => sum + bytes, 0);
        const isDropping = slow2.some(([, , state]) => state === "dropping");
        const result = isDropping ? ", and further events are dropped" : "";
        const waiting = slow2.length === 1 ? "1 node" : \`\${slow2.length} nodes\`;
        return {
          isSevere: isDropping,
          parts: [
            nodeName(nodes[to]?.id ?? ""),
            \` receives too slowly: \${size(queued)} queued on \${waiting}\${result}\`
          ]
        };
      });
    }
    function recent({ nodes }) {
      const at = now();
      const counters = new Map(
        nodes.flatMap(({ id, view }) => view ? [[id, view.counters]] : [])
      );
      minute.push({ at, counters });
      while ((minute[0]?.at ?? at) < at - 6e4) minute.shift();
      return new Map([...counters].flatMap(([id, current]) => {
        const old = minute[0]?.counters.get(id) ?? current;
        const rising = TROUBLES.flatMap(([name]) => {
          if (name === "unhandled") return [];
          const rise = (current[name] ?? 0) - (old[name] ?? 0);
          return rise > 0 ? [[name, rise]] : [];
        });
        return rising.length === 0 ? [] : [[id, new Map(rising)]];
      }));
    }
    function counted(risen) {
      return TROUBLES.flatMap(([counter]) => {
        const rises = [...risen].map(
          ([id, rising]) => [id, rising.get(counter) ?? 0]
        ).filter(([, rise]) => rise > 0).sort(([, a], [, b]) => b - a);
        const [first] = rises;
        if (first === void 0) return [];
        const total = rises.reduce((sum, [, rise]) => sum + rise, 0);
        const others = rises.length - 1;
        const [text] = texts((name) => name === counter ? total : 0);
        const parts = [
          nodeName(first[0]),
          others === 0 ? "" : \` and \${others} more \${others === 1 ? "node" : "nodes"}\`,
          \` in the last minute: \${text}\`
        ];
        return [{ isSevere: false, parts }];
      });
    }
    function texts(count) {
      return TROUBLES.flatMap(([counter, one, several]) => {
        const number = count(counter);
        if (number <= 0) return [];
        return [\`\${rounded(number)} \${number === 1 ? one : several}\`];
      });
    }
    return { lost, slow, recent, counted, texts };
  }

  // devts/inspect/page_queues.ts
  function pageQueues({ find, make, counted, rounded, table, time }, now, retry) {
    const before = /* @__PURE__ */ new Map();
    let shown = "";
    function rateOf(name, ended) {
      const last = before.get(name);
      const at = now();
      before.set(name, { ended, at });
      if (last === void 0) return "\\u2013";
      return rounded(Math.max(0, ended - last.ended) / ((at - last.at) / 1e3));
    }
    function rowOf({ name, counts, stats, outbox }) {
      const note = counts === null ? outbox?.isOrphaned ? " no server" : " no answer" : stats?.paused ? " paused" : "";
      const title = make(
        "span",
        "",
        make("b", "name", name),
        make("small", "", note)
      );
      if (counts === null) return [title, "\\u2013", "\\u2013", "\\u2013", "\\u2013", "\\u2013", "\\u2013"];
      const { waiting = 0, running = 0, failed = 0, ended = 0 } = counts;
      const ready = waiting - (stats?.delayed ?? 0);
      return [
        title,
        rounded(Math.max(0, ready)),
        stats && ready > 0 ? time(stats.oldestWait) : "\\u2013",
        stats ? rounded(stats.delayed) : "\\u2013",
        rounded(running),
        rounded(failed),
        rateOf(name, ended)
      ];
    }
    function showFailed(queues, canRetry) {
      const rows = queues.flatMap(
        ({ name, failed }) => failed.map(({ id, error }) => {
          const button = make("button", "", "Retry");
          button.hidden = !canRetry;
          button.onclick = () => retry(name, id).then(
            () => {
              button.textContent = "Retried";
              shown = "";
            },
            (error2) => button.textContent = error2.message
          );
          const [message = ""] = error.split("\\n");
          const reason = make("span", "", message);
          reason.title = error;
          return [make("b", "name", name), make("span", "", id), reason, button];
        })
      );
      table("failed", ["queue", "failed job", "error", ""], rows, "");
    }
    function outboxProblemsOf({ outbox }) {
      const text = outbox?.problem?.replace(/^t/, "T");
      return text ? [{ isSevere: true, parts: [text] }] : [];
    }
    function problemsOf({ name, counts, failed, outbox }) {
      if (outbox?.isOrphaned) return [];
      const queue = ["The queue ", make("b", "name", name)];
      if (counts === null) {
        return [{ isSevere: true, parts: [...queue, " does not answer"] }];
      }
      const { failed: count = 0 } = counts;
      if (count === 0) return [];
      const more = count > failed.length ? \`; \${failed.length} are below, and "devts jobs list \${name} failed" has all\` : "";
      const text = \` has \${counted(count, "failed job")}\${more}\`;
      return [{ isSevere: false, parts: [...queue, text] }];
    }
    return ({ queues = [], canRetry = false }) => {
      find("queues-section").hidden = queues.length === 0;
      const hasOutbox = queues.some(({ outbox }) => outbox);
      table(
        "queues",
        ["queue", "ready", "oldest", "delayed", "running", "failed", "jobs/s"].concat(hasOutbox ? "outbox" : []),
        queues.map(
          (queue) => rowOf(queue).concat(hasOutbox ? rounded(queue.outbox?.count ?? 0) : [])
        ),
        ""
      );
      const failed = JSON.stringify(
        queues.map(({ name, failed: failed2 }) => [name, failed2])
      );
      if (failed !== shown) showFailed(queues, canRetry);
      shown = failed;
      return [...queues.flatMap(outboxProblemsOf), ...queues.flatMap(problemsOf)];
    };
  }

  // devts/inspect/page_rows.ts
  function pageRows({ find, make, table }, read) {
    let offered = "";
    let last = 0;
    async function show(name, key, before = [], after = "") {
      const own = ++last;
      const [note, more] = [find("rows-note"), find("rows-more")];
      more.hidden = true;
      note.className = "empty";
      note.textContent = "Loading\\u2026";
      if (after === "") find("rows").replaceChildren();
      try {
        const page = await read(\`\${new URLSearchParams({ name, key, after })}\`);
        if (own !== last) return;
        const { alarm, next } = page;
        const rows = [...before, ...page.rows];
        const cells = rows.map(([row, value]) => [make("span", "", row), make("code", "", value)]);
        table("rows", ["row", "value"], cells, "This object has no rows.");
        note.textContent = alarm === null ? "" : \`Alarm: \${new Date(alarm).toLocaleString()}\`;
        more.hidden = next === null;
        more.onclick = () => show(name, key, rows, next ?? "");
      } catch (error) {
        if (own !== last) return;
        note.className = "bad";
        note.textContent = error instanceof Error ? error.message : String(error);
      }
    }
    find("rows-form").onsubmit = (event) => {
      event.preventDefault();
      show(find("rows-name").value ?? "", find("rows-key").value ?? "");
    };
    return {
      offer(names, canRead) {
        find("rows-form").hidden = !canRead;
        find("rows-hint").hidden = canRead;
        if (JSON.stringify(names) === offered) return;
        offered = JSON.stringify(names);
        find("rows-name").replaceChildren(...names.map((name) => {
          const option = make("option", "", name);
          option.value = name;
          return option;
        }));
      },
      open(name, key) {
        find("rows-name").value = name;
        find("rows-key").value = key;
        show(name, key);
      }
    };
  }

  // devts/inspect/page_time_scale.ts
  var MIN_FOLD = 1e4;
  var FOLD_FACTOR = 4;
  var FOLD_WIDTH = 0.14;
  var ALL_FOLDS = 0.6;
  var BRIEF = 100;
  function timeScale(events) {
    const times = [...new Set(events)].sort((a, b) => a - b);
    const lengths = times.slice(1).map((time, at) => time - (times[at] ?? 0));
    let [unfolded, limit] = [0, Infinity];
    for (const length of lengths.toSorted((a, b) => a - b)) {
      if (length >= MIN_FOLD && length > FOLD_FACTOR * unfolded) {
        limit = length;
        break;
      }
      unfolded += length;
    }
    const folds = lengths.filter((length) => length >= limit).length;
    const rest = 1 - Math.min(ALL_FOLDS, folds * FOLD_WIDTH);
    const folded = folds > 0 ? 1 - rest * Math.min(1, unfolded / BRIEF) : 0;
    const places = /* @__PURE__ */ new Map();
    let left = 0;
    const stretches = lengths.map((length, at) => {
      const [from = 0, isFolded] = [times[at], length >= limit];
      const width = isFolded ? folded / folds : (1 - folded) * length / unfolded;
      const stretch = { from, length, left, width, isFolded };
      places.set(from + length, left += width);
      return stretch;
    });
    return { stretches, placeOf: (time) => places.get(time) ?? 0 };
  }
  function duration(ms) {
    if (ms < 1e3) return \`\${Math.max(0, Math.round(ms))} ms\`;
    if (ms < 59950) return \`\${Number((ms / 1e3).toFixed(1))} s\`;
    const [large, small, unit, ratio] = ms < 3599500 ? ["min", "s", 1e3, 60] : ms < 8637e4 ? ["h", "min", 6e4, 60] : ["d", "h", 36e5, 24];
    const count = Math.round(ms / unit);
    const rest = count % ratio > 0 ? \` \${count % ratio} \${small}\` : "";
    return \`\${Math.floor(count / ratio)} \${large}\${rest}\`;
  }

  // devts/inspect/page_timeline.ts
  var MIN_LABELLED = 0.07;
  function timelineOf({ make }, run) {
    const endOf = ({ ended }) => ended ?? run.ended ?? run.now;
    const { stretches, placeOf } = timeScale([
      run.started,
      ...run.steps.flatMap((step) => [step.started, endOf(step)])
    ]);
    const folds = stretches.filter(({ isFolded }) => isFolded);
    function placed(className, { left, width }, text = "") {
      const element = make("i", className, text);
      element.style.left = \`\${100 * left}%\`;
      element.style.width = \`\${100 * width}%\`;
      return element;
    }
    function labels() {
      const parts = [];
      for (const next of stretches) {
        const last = parts.at(-1);
        if (!last || last.isFolded || next.isFolded) parts.push(next);
        else {
          const length = last.length + next.length;
          parts.splice(-1, 1, {
            ...last,
            length,
            width: last.width + next.width
          });
        }
      }
      return parts.map((part) => {
        const text = duration(part.length);
        const label = placed(
          part.isFolded ? "fold" : "span",
          part,
          part.width < MIN_LABELLED ? "" : text
        );
        label.title = part.isFolded ? \`\${text}, not to scale\` : text;
        return label;
      });
    }
    function lineOf(step) {
      const { name, kind, state, started, error } = step;
      const left = placeOf(started);
      const width = placeOf(endOf(step)) - left;
      const isRetried = kind === "do" && state === "waiting";
      const look = state === "done" && kind !== "do" ? "waited" : state;
      const bar = placed(\`bar is-\${isRetried ? "retried" : look}\`, {
        left,
        width
      });
      bar.title = \`Began \${new Date(started).toLocaleString()}\`;
      const title = make("span", "step", make("b", "", name));
      if (kind !== "do") title.append(" ", make("small", "", kind));
      title.title = name;
      const note = make("span", state === "failed" ? "bad" : "", noteOf(step));
      note.title = error?.stack ?? error?.message ?? "";
      const bands = folds.map((fold) => placed("fold", fold));
      return make("div", "", title, make("span", "track", ...bands, bar), note);
    }
    function noteOf(step) {
      const { kind, state, attempts, due, error, isTimedOut } = step;
      const time = duration(endOf(step) - step.started);
      const left = due === null ? "" : due >= run.now ? \`in \${duration(due - run.now)}\` : \`\${duration(run.now - due)} ago\`;
      if (state === "cancelled") return \`cancelled after \${time}\`;
      if (kind === "sleep") return left ? \`ends \${left}\` : time;
      if (kind === "waitFor") {
        if (state === "waiting") {
          return left ? \`times out \${left}\` : \`waits for \${time}\`;
        }
        return \`\${isTimedOut ? "timed out" : "received"} after \${time}\`;
      }
      const why = error ? \`: \${error.message}\` : "";
      const tries = attempts > 1 ? \`\${attempts} attempts\` : "";
      if (state === "failed") return \`failed\${tries && \` after \${tries}\`}\${why}\`;
      if (state === "done") return tries ? \`\${time}, \${tries}\` : time;
      if (state === "running") {
        return \`\${tries ? \`attempt \${attempts}, \` : ""}runs for \${time}\`;
      }
      return left ? \`attempt \${attempts + 1} \${left}\${why}\` : "interrupted";
    }
    if (run.steps.length === 0) return [make("p", "empty", "No step has begun.")];
    const axis = make("span", "track", ...labels());
    return [
      make("div", "axis", make("span", ""), axis, make("span", "")),
      ...run.steps.map(lineOf)
    ];
  }

  // devts/inspect/page_runs.ts
  function pageRuns(elements, ask) {
    const { find, make, table, counted } = elements;
    const last = { runs: 0, run: 0 };
    let live = null;
    let canRetry = false;
    async function read(route, query) {
      const own = ++last[route];
      try {
        const text = await ask(\`\${route}?\${new URLSearchParams(query)}\`);
        return own === last[route] ? JSON.parse(text) : null;
      } catch (error) {
        const text = error instanceof Error ? error.message : String(error);
        if (own === last[route]) {
          find(route).replaceChildren(make("p", "bad", text));
          if (route === "run") find("timeline").replaceChildren();
        }
        return null;
      }
    }
    function rowOf(workflow, run) {
      const button = make("button", "key", run.id);
      button.onclick = () => open(workflow, run.id);
      const started = make("span", "", new Date(run.started).toLocaleString());
      return [button, started, make("span", "brief", run.error?.message ?? "")];
    }
    async function list(workflow, state) {
      find("runs").replaceChildren(make("p", "empty", "Loading\\u2026"));
      const found = await read("runs", { workflow, state });
      if (!found) return;
      const runs = found.runs.sort((a, b) => b.started - a.started);
      const heads = [\`\${state} run of \${workflow}\`, "started", ""];
      const rows = runs.map((run) => rowOf(workflow, run));
      table("runs", heads, rows, \`No run of \${workflow} is \${state}.\`);
      if (found.hasMore) {
        const text = \`"devts workflows list \${workflow} \${state} --count N" has more.\`;
        find("runs").append(make("p", "empty", text));
      }
      if (runs[0]) await open(workflow, runs[0].id);
    }
    function retryButton(workflow, id) {
      const button = make("button", "", "Retry");
      const init = { method: "POST", headers: { "x-devts": "retry" } };
      button.onclick = () => ask(\`retry-run?\${new URLSearchParams({ workflow, id })}\`, init).then(
        () => open(workflow, id),
        (error) => button.textContent = error.message
      );
      return button;
    }
    async function open(workflow, id) {
      live = null;
      const run = await read("run", { workflow, id });
      if (!run) return;
      const { state, started, ended, error, omitted } = run;
      if (ended === null && omitted === 0) live = [workflow, id];
      const time = \`\${ended === null ? "for" : "after"} \${duration((ended ?? run.now) - started)}\`;
      const isStuck = state === "failed" || state === "blocked";
      const title = make(
        "h3",
        "",
        make("span", "name", \`\${workflow} / \${id}\`),
        make("span", \`state is-\${state}\`, state),
        make(
          "small",
          "",
          \`started \${new Date(started).toLocaleString()}, \${ended === null ? "open" : "ended"} \${time}\`
        ),
        ...isStuck && canRetry ? [retryButton(workflow, id)] : []
      );
      const more = \`\${counted(omitted, "more step")}: "devts workflows show" has them.\`;
      find("run").replaceChildren(
        title,
        ...error ? [make("p", "bad", error.message)] : [],
        ...omitted > 0 ? [make("p", "empty", more)] : []
      );
      find("timeline").replaceChildren(...timelineOf(elements, run));
    }
    return {
      list,
      open,
      refresh(mayRetry) {
        canRetry = mayRetry;
        if (live) open(...live);
      }
    };
  }

  // devts/inspect/page_tables.ts
  function pageTables({ make, nodeName, rounded, table, time }, history) {
    const differing = /* @__PURE__ */ new Map();
    function eventsIn({ nodes }) {
      const events = /* @__PURE__ */ new Map();
      for (const { id, view } of nodes) {
        for (const { name, sent, handlers, similar } of view?.events ?? []) {
          const sum = events.get(name) ?? { sent: 0, rate: 0, handlers: 0, from: [], similar };
          sum.sent += sent;
          sum.handlers = Math.max(sum.handlers, handlers);
          if (view) sum.rate += history.eventRate(id, view, name, sent);
          sum.from.push(id);
          events.set(name, sum);
        }
      }
      return events;
    }
    function showEvents(cluster) {
      const sorted = [...eventsIn(cluster)].sort(
        ([, a], [, b]) => Number(a.handlers > 0) - Number(b.handlers > 0) || b.rate - a.rate || b.sent - a.sent
      );
      table(
        "events",
        ["name", "events/s", "total", "handled by"],
        sorted.slice(0, 100).map(([name, { sent, rate, handlers }]) => [
          make("b", "name", name),
          rounded(rate),
          rounded(sent),
          handlers === 0 ? make("span", "bad", "no node") : make("span", "", handlers === 1 ? "1 node" : \`\${handlers} nodes\`)
        ]),
        "No events were sent yet."
      );
      return sorted.filter(([, { handlers }]) => handlers === 0).slice(0, 10).map(([name, { sent, from, similar }]) => ({
        isSevere: false,
        parts: [
          "No node handles the event ",
          make("b", "name", name),
          \`, which was sent \${rounded(sent)} times by \`,
          nodeName(from[0] ?? ""),
          ...similar === "" ? [". Is the name misspelled?"] : [". Is it a misspelling of ", make("b", "name", similar), "?"]
        ]
      }));
    }
    function showStates({ nodes }) {
      const states = /* @__PURE__ */ new Map();
      for (const { view } of nodes) {
        for (const { name, hash, isStale } of view?.states ?? []) {
          const state = states.get(name) ?? { hashes: [], stale: 0 };
          state.hashes.push(hash);
          if (isStale) state.stale++;
          states.set(name, state);
        }
      }
      const problems = [];
      const rows = [...states].map(([name, { hashes, stale }]) => {
        const versions = new Set(hashes).size;
        const lasting = versions === 1 ? 0 : (differing.get(name) ?? 0) + 1;
        differing.set(name, lasting);
        const isProblem = lasting > 3;
        if (isProblem) {
          const parts = [
            "The replicated state ",
            make("b", "name", name),
            \` has \${versions} different versions\`
          ];
          problems.push({ isSevere: false, parts });
        }
        const condition = versions === 1 ? make("span", "good", "in sync") : isProblem ? make("span", "bad", \`\${versions} versions\`) : make("span", "", "syncing");
        const fetching = stale === 0 ? "" : \`\${stale} fetching\`;
        return [
          make("b", "name", name),
          String(hashes.length),
          condition,
          fetching
        ];
      });
      table("states", ["name", "nodes", "entries", ""], rows, "None.");
      return problems;
    }
    function showWarnings({ nodes }) {
      const lines = /* @__PURE__ */ new Map();
      for (const { id, view } of nodes) {
        for (const warning of view?.warnings ?? []) {
          const key = warning.message.replace(/:\\d+/g, ":");
          const known = lines.get(key);
          const newest2 = known !== void 0 && known.age < warning.age ? known : { ...warning, id };
          lines.set(key, {
            ...newest2,
            ids: /* @__PURE__ */ new Set([...known?.ids ?? [], id]),
            count: (known?.count ?? 0) + 1
          });
        }
      }
      const newest = [...lines.values()].sort((a, b) => a.age - b.age);
      table(
        "warnings",
        ["ago", "node", "message"],
        newest.slice(0, 50).map(({ id, ids, level, message, age, count }) => [
          time(age),
          make(
            "span",
            "",
            nodeName(id),
            make("small", "", ids.size > 1 ? \` and \${ids.size - 1} more\` : "")
          ),
          make(
            "span",
            level === "error" ? "bad" : "",
            message,
            make("small", "", count > 1 ? \` \${count} times\` : "")
          )
        ]),
        "None."
      );
    }
    return { showEvents, showStates, showWarnings };
  }

  // devts/inspect/page_topics.ts
  function pageTopics({ find, make, counted, rounded, size, table, time }, now, retry) {
    const LATE = 6e5;
    const before = /* @__PURE__ */ new Map();
    let shown = "";
    function rateOf(name, end) {
      const last = before.get(name);
      const at = now();
      before.set(name, { end, at });
      if (last === void 0) return "\\u2013";
      return rounded(Math.max(0, end - last.end) / ((at - last.at) / 1e3));
    }
    function topicRow({ name, stats }) {
      const note = make("small", "", stats ? "" : " no answer");
      const title = make("span", "", make("b", "name", name), note);
      if (!stats) return [title, "\\u2013", "\\u2013", "\\u2013", "\\u2013"];
      const { start, end, bytes, maxAge, maxBytes } = stats;
      return [
        title,
        rounded(end - start),
        \`\${size(bytes)} of \${size(maxBytes)}\`,
        Number.isFinite(maxAge) ? time(maxAge) : "\\u2013",
        rateOf(name, end)
      ];
    }
    function consumerRow(topic, one) {
      const [message = ""] = one.error.split("\\n");
      const error = make("span", "", message);
      error.title = one.error;
      return [
        make(
          "span",
          "",
          make("b", "name", one.name),
          make("small", "", \` of \${topic}\`)
        ),
        rounded(one.lag),
        one.lag > 0 ? time(one.oldestWait) : "\\u2013",
        rounded(one.retrying),
        rounded(one.failed),
        error
      ];
    }
    function retryButton(topic, { name, failed }) {
      const text = \`Retry \${counted(failed, "dead letter")} of \${name} (\${topic})\`;
      const button = make("button", "", text);
      button.onclick = () => retry(topic, name).then(
        () => {
          button.textContent = "Retried";
          shown = "";
        },
        (error) => button.textContent = error.message
      );
      return button;
    }
    function problemsOf({ name, stats, outboxProblem }) {
      const topic = make("b", "name", name);
      if (!stats) {
        return [{
          isSevere: true,
          parts: ["The topic ", topic, " does not answer"]
        }];
      }
      const problems = outboxProblem ? [{ isSevere: true, parts: [outboxProblem.replace(/^t/, "T")] }] : [];
      for (const one of stats.consumers) {
        const add = (isSevere, text) => problems.push({
          isSevere,
          parts: [
            ...["The consumer ", make("b", "name", one.name)],
            ...[" of ", make("b", "name", name), text]
          ]
        });
        const share = Math.floor(100 * one.bytes / stats.maxBytes);
        const advice = one.error ? "" : "; start or add workers, or remove it";
        if (share >= 50) {
          add(
            true,
            \` needs \${share} % of maxBytes, and publishing fails at 100 %\${advice}\`
          );
        } else if (one.oldestWait >= LATE) {
          add(false, \` is \${time(one.oldestWait)} behind\${advice}\`);
        }
        if (one.failed > 0) {
          const command = \`devts topics failed \${name} \${one.name}\`;
          add(
            false,
            \` has \${counted(one.failed, "dead letter")}, which "\${command}" shows\`
          );
        }
      }
      return problems;
    }
    return ({ topics = [], canRetry = false }) => {
      find("topics-section").hidden = topics.length === 0;
      const heads = ["topic", "messages", "size", "kept for", "messages/s"];
      table("topics", heads, topics.map(topicRow), "");
      const consumers = topics.flatMap(
        ({ name, stats }) => (stats?.consumers ?? []).map((one) => [name, one])
      );
      table(
        "consumers",
        ["consumer", "lag", "oldest", "retrying", "dead letters", "last error"],
        consumers.map((pair) => consumerRow(...pair)),
        ""
      );
      const dead = consumers.filter(([, { failed }]) => canRetry && failed > 0);
      const counts = JSON.stringify(
        dead.map(([topic, { name, failed }]) => [topic, name, failed])
      );
      if (counts !== shown) {
        find("dead-letters").replaceChildren(
          ...dead.map((pair) => retryButton(...pair))
        );
      }
      shown = counts;
      return topics.flatMap(problemsOf);
    };
  }

  // devts/inspect/page_workflows.ts
  function pageWorkflows({ find, make, counted, rounded, table, time }, runs) {
    const STUCK = ["blocked", "failed", "overdue"];
    const shown = { table: "", names: "" };
    let hasListed = false;
    function link(name, state, text) {
      const button = make("button", "key", text);
      button.onclick = () => {
        hasListed = true;
        runs.list(name, state);
      };
      return button;
    }
    function rowOf({ name, hasServer, health }) {
      const note = !hasServer ? " no server" : health ? "" : " no answer";
      const counts = STUCK.map((state) => {
        const count = health?.[state] ?? 0;
        const text = health ? rounded(count) : "\\u2013";
        return count > 0 ? link(name, state, text) : make("span", "", text);
      });
      const others = ["running", "done", "cancelled"].map((state) => link(name, state, state));
      return [
        make("span", "", make("b", "name", name), make("small", "", note)),
        ...counts,
        make("span", "owners", ...others)
      ];
    }
    function problemsOf({ name, hasServer, health }) {
      const problem = (isSevere, ...parts) => ({
        isSevere,
        parts: ["The workflow ", make("b", "name", name), ...parts]
      });
      if (!health) return [problem(true, " does not answer")];
      const advice = {
        blocked: ": its code no longer matches the stored steps. Roll the deploy back, or fix it",
        failed: "",
        overdue: \`, for up to \${time(health.delay)}: \${hasServer ? "start servers that execute runs, or add some" : "no server has it"}\`
      };
      return STUCK.filter((state) => health[state] > 0).map(
        (state) => problem(
          state !== "failed",
          \` has \${counted(health[state], \`\${state} run\`)}\${advice[state]}\`
        )
      );
    }
    find("run-form").onsubmit = (event) => {
      event.preventDefault();
      hasListed = true;
      runs.open(find("run-workflow").value ?? "", find("run-id").value ?? "");
    };
    return ({ workflows = [], canRetry = false }) => {
      find("workflows-section").hidden = workflows.length === 0;
      runs.refresh(canRetry);
      const figures = JSON.stringify(
        workflows.map((one) => [
          one.name,
          one.hasServer,
          STUCK.map((state) => one.health?.[state])
        ])
      );
      if (figures !== shown.table) {
        table(
          "workflows",
          ["workflow", ...STUCK, "other runs"],
          workflows.map(rowOf),
          ""
        );
      }
      const names = workflows.map(({ name }) => name);
      if (names.join() !== shown.names) {
        find("run-workflow").replaceChildren(
          ...names.map(
            (name) => Object.assign(make("option", "", name), { value: name })
          )
        );
      }
      Object.assign(shown, { table: figures, names: names.join() });
      for (const { name, hasServer, health } of workflows) {
        const state = STUCK.find((state2) => hasServer && health?.[state2]);
        if (state && !hasListed) runs.list(name, state);
        hasListed ||= state !== void 0;
      }
      const inOutbox = workflows.flatMap(
        ({ outbox }) => outbox ? [{ isSevere: true, parts: [outbox.replace(/^t/, "T")] }] : []
      );
      return [...inOutbox, ...workflows.flatMap(problemsOf)];
    };
  }

  // devts/inspect/page_script.ts
  function runPage(document2, window2) {
    const { origin, pathname } = window2.location;
    const base = origin + pathname.replace(/\\/?$/, "/");
    const elements = pageElements(document2, base);
    const { find, make, nodeName, rounded, size } = elements;
    const history = pageHistory();
    const problems = pageProblems(
      elements,
      () => window2.performance.now()
    );
    const tables = pageTables(elements, history);
    const showQueues = pageQueues(
      elements,
      () => window2.performance.now(),
      (queue, job) => {
        const names = [queue, job].map(encodeURIComponent).join("/");
        const headers = { "x-devts": "retry" };
        return ask(\`retry/\${names}\`, { method: "POST", headers });
      }
    );
    const showTopics = pageTopics(
      elements,
      () => window2.performance.now(),
      (topic, consumer) => ask(\`retry-messages?\${new URLSearchParams({ topic, consumer })}\`, {
        method: "POST",
        headers: { "x-devts": "retry" }
      })
    );
    const showWorkflows = pageWorkflows(elements, pageRuns(elements, ask));
    const showObjects = pageObjects(
      elements,
      pageRows(
        elements,
        async (query) => JSON.parse(await ask(\`rows?\${query}\`))
      )
    );
    const showNodes = pageNodes(elements, history, problems);
    const showLinks = pageLinks(elements, document2, window2);
    async function ask(route, init) {
      const response = await window2.fetch(base + route, init);
      const text = await response.text();
      if (response.ok) return text;
      const isPlain = text !== "" && !text.includes("</");
      throw new Error(isPlain ? text.trim() : \`status \${response.status}\`);
    }
    function show(cluster) {
      const { nodes, links } = cluster;
      document2.title = \`\${cluster.cluster} \\u2013 devts\`;
      find("cluster").textContent = cluster.cluster;
      const recent = problems.recent(cluster);
      const perSecond = showNodes(cluster, recent);
      const found = [
        ...showObjects(cluster),
        ...showQueues(cluster),
        ...showTopics(cluster),
        ...showWorkflows(cluster),
        ...problems.lost(cluster),
        ...problems.slow(cluster),
        ...tables.showEvents(cluster),
        ...tables.showStates(cluster),
        ...problems.counted(recent)
      ].sort((a, b) => Number(b.isSevere) - Number(a.isSevere));
      tables.showWarnings(cluster);
      showLinks(cluster);
      const alive = nodes.filter(({ member }) => member === "alive" || member === "self").length;
      const queued = links.reduce((sum, [, , , bytes]) => sum + bytes, 0);
      const pairs = new Set(
        links.map(([a, b]) => Math.min(a, b) * nodes.length + Math.max(a, b))
      );
      const facts = [
        [rounded(alive), alive === 1 ? "node" : "nodes"],
        [rounded(pairs.size), pairs.size === 1 ? "connection" : "connections"],
        [!history.hasRates ? "\\u2026" : rounded(perSecond), "events/s"],
        [size(queued), "in send queues"]
      ];
      find("facts").replaceChildren(
        ...facts.map(
          ([value, text]) => make("div", "", make("strong", "", value), make("span", "", text))
        )
      );
      find("problems").replaceChildren(
        ...found.length === 0 ? [make("li", "fine", "No problems.")] : found.slice(0, 20).map(
          ({ isSevere, parts }) => make("li", isSevere ? "severe" : "", make("span", "", ...parts))
        )
      );
      if (found.length > 20) {
        find("problems").append(make("li", "", \`and \${found.length - 20} more\`));
      }
      history.remember(cluster);
    }
    async function refresh() {
      let pause = 1e3;
      if (!document2.hidden) {
        try {
          const cluster = JSON.parse(await ask("cluster"));
          if (history.hasRates) {
            pause = Math.max(pause, cluster.nodes.length * 20);
          }
          show(cluster);
          const now = (/* @__PURE__ */ new Date()).toLocaleTimeString();
          find("status").replaceChildren(
            "seen from ",
            nodeName(cluster.self),
            \` at \${now}\`
          );
          find("status").className = "";
        } catch (error) {
          find("status").textContent = \`no answer: \${error}; retrying\`;
          find("status").className = "bad";
        }
      }
      window2.setTimeout(refresh, pause);
    }
    refresh();
  }

  // <stdin>
  runPage(document, window);
})();
`;
