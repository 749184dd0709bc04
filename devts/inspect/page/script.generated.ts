// deno-fmt-ignore-file
// Written by `deno task generate`. Run that again after a change of the sources, or a merge conflict here.

/** The script of the dashboard. */
export const PAGE_SCRIPT: string = `(() => {
  // devts/inspect/commands.ts
  function isCommand(id) {
    return /^cli-[0-9a-f]{8}$/.test(id);
  }

  // devts/inspect/page/names.ts
  var GENERATED = /^[0-9a-f]{32}$/;
  function plainName(id) {
    if (isCommand(id)) return "the command line";
    return GENERATED.test(id) ? id.slice(0, 8) : id;
  }
  function rolesOf(known) {
    const hasTiers = known.some(({ role }) => role === "web");
    return new Map(known.map(({ id, role }) => [
      id,
      role === "worker" && !hasTiers ? "server" : role
    ]));
  }
  function namesOf(known) {
    const roles = rolesOf(known);
    const namesakes = /* @__PURE__ */ new Map();
    for (const node of known.filter(({ id }) => GENERATED.test(id))) {
      const role = roles.get(node.id) || "node";
      const place = node.host || node.address;
      const name = place === "" ? \`\${role} \${plainName(node.id)}\` : place.split(/[^a-z]/).includes(role) ? place : \`\${role}@\${place}\`;
      namesakes.set(name, [...namesakes.get(name) ?? [], node]);
    }
    const names = /* @__PURE__ */ new Map();
    for (const [name, all] of namesakes) {
      const present = all.filter(({ goneFor }) => goneFor === null);
      for (const node of all) {
        const rivals = (node.goneFor === null ? present : all).filter((other) => other !== node);
        const hasOwnPid = node.pid > 0 && rivals.every(({ pid }) => pid !== node.pid);
        const suffix = hasOwnPid ? \`[\${node.pid}]\` : \`[\${node.id.slice(0, 6)}]\`;
        names.set(node.id, rivals.length > 0 ? name + suffix : name);
      }
    }
    return names;
  }

  // devts/inspect/page/elements.ts
  var ID = /("?)\\b(cli-[0-9a-f]{6,}|[0-9a-f]{32})\\b\\1/g;
  function pageElements(document2, base) {
    let names = /* @__PURE__ */ new Map();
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
    function nameOf(id) {
      return names.get(id) ?? plainName(id);
    }
    function nodeName(id) {
      const name = make("a", "id", nameOf(id));
      name.title = names.has(id) ? \`\${nameOf(id)}
\${id}\` : id;
      name.href = \`\${base}explain/\${encodeURIComponent(id)}\`;
      return name;
    }
    function named(text) {
      const isNode = (id) => names.has(id) || isCommand(id);
      const parts = [];
      let done = 0;
      for (const { 0: all, 2: id = "", index } of text.matchAll(ID)) {
        if (!isNode(id)) continue;
        parts.push(text.slice(done, index), nodeName(id));
        done = index + all.length;
      }
      return [...parts, text.slice(done)];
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
    return {
      know: (nodes) => void (names = namesOf(nodes)),
      find,
      make,
      nameOf,
      nodeName,
      named,
      rounded,
      counted,
      size,
      time,
      table
    };
  }

  // devts/admin/columns.ts
  function tableOf(items, columns, format) {
    const rows = items.map(
      (item) => Object.values(columns).map((valueOf) => format(valueOf(item)))
    );
    return [Object.keys(columns), rows];
  }
  function noteOf(hasServer, figures) {
    return !hasServer ? "no server" : figures ? "" : "no answer";
  }

  // devts/inspect/page/features.ts
  var PageFeatures = class {
    #elements;
    #ask;
    #now;
    /** The value of each counter at the last view. */
    #before = /* @__PURE__ */ new Map();
    constructor(elements, ask, now) {
      this.#elements = elements;
      this.#ask = ask;
      this.#now = now;
    }
    /** Fills an element with a row for each item. */
    table(id, all, columns) {
      const { rounded, table } = this.#elements;
      const [heads, rows] = tableOf(
        all,
        columns,
        (value) => typeof value === "number" ? rounded(value) : value ?? "\\u2013"
      );
      table(id, heads, rows, "");
    }
    /** Returns a name, followed by a note in small letters. */
    title(name, note) {
      const { make } = this.#elements;
      const small = make("small", "", note && \` \${note}\`);
      return make("span", "", make("b", "name", name), small);
    }
    /** Returns the first line of an error. Its tooltip has all lines. */
    error(title) {
      const { make, named } = this.#elements;
      const [message = ""] = title.split("\\n");
      return Object.assign(make("span", "", ...named(message)), { title });
    }
    /** Returns by how much a counter has risen per second since the last call, or \`null\` at the first one. */
    rate(counter, count) {
      const [last, at] = [this.#before.get(counter), this.#now()];
      this.#before.set(counter, { count, at });
      if (!last) return null;
      return Math.max(0, count - last.count) / ((at - last.at) / 1e3);
    }
    /** Returns a button that posts to a route, and shows the reason if that fails. The route is built at the click, as encoding a name can throw. */
    retryButton(text, route, onRetried) {
      const button = this.#elements.make("button", "", text);
      const init = { method: "POST", headers: { "x-devts": "retry" } };
      button.onclick = () => this.#ask(route(), init).then(
        () => onRetried(button),
        (error) => button.textContent = error.message
      );
      return button;
    }
    /** Returns the problem that a feature does not answer. */
    noAnswer(kind, name) {
      const title = this.#elements.make("b", "name", name);
      const parts = [\`The \${kind} \`, title, " does not answer"];
      return { isSevere: true, symptom: "unavailable", parts };
    }
  };
  function outboxProblems(problem) {
    const text = problem?.replace(/^t/, "T");
    return text ? [{ isSevere: true, symptom: "delay", parts: [text] }] : [];
  }

  // devts/inspect/page/history.ts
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

  // devts/inspect/page/links.ts
  function pageLinks({ find, nameOf, named, rounded, size }, document2, window2) {
    function showLinks({ nodes, links }) {
      find("links-section").hidden = nodes.length < 2;
      const canvas = find("links");
      const drawing = canvas.getContext("2d");
      if (drawing === null) return;
      const count = nodes.length;
      const longest = Math.max(...nodes.map(({ id }) => labelOf(id).length));
      const label = count <= 24 ? Math.max(96, 32 + 7 * longest) : 0;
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
        find("link").replaceChildren(...named(text));
      };
    }
    function linkText(from, to, link) {
      const state = link === void 0 ? from.view?.lost.find(({ id }) => id === to.id)?.why ?? "no connection" : \`\${link[2]}, \${size(link[3])} queued\` + (link[4] < 0 ? "" : \`, round trip \${link[4]} ms\`);
      return \`\${nameOf(from.id)} \\u2192 \${nameOf(to.id)}: \${state}\`;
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
      drawing.fillStyle = color;
      drawing.textAlign = "left";
      drawing.fillText(
        \`\${at + 1}  \${labelOf(node?.id ?? "")}\`,
        0,
        top + (at + 0.5) * cell,
        label - 8
      );
      drawing.textAlign = "center";
      drawing.fillText(String(at + 1), label + (at + 0.5) * cell, top / 2);
    }
    function labelOf(id) {
      const name = nameOf(id);
      return name.length > 20 ? \`\${name.slice(0, 9)}\\u2026\${name.slice(-10)}\` : name;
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

  // devts/inspect/page/nodes.ts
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

  // devts/inspect/page/objects.ts
  function pageObjects({ find, make, counted, nodeName, rounded, size, table }, rows) {
    const NAMED2 = 5;
    function sum(reports, field) {
      return reports.reduce((total, report) => total + report[field], 0);
    }
    function ownersOf(reports, isComplete) {
      const owners = reports.filter(({ owned }) => owned > 0);
      if (owners.length === 0) {
        return isComplete ? make("span", "bad", "no owner") : make("span", "empty", "unknown");
      }
      if (owners.length > NAMED2) {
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
      const add = (symptom, count, ...why) => {
        if (count === 0) return;
        const which = partitions > 1 ? \`, \${count} of \${partitions} partitions\` : "";
        problems.push({
          isSevere: symptom !== "replicas",
          ...symptom && { symptom },
          parts: [make("b", "name", name), \`\${which}: \`, ...why]
        });
      };
      const worst = reports.reduce((a, b) => b.ownerless > a.ownerless ? b : a);
      add(
        "unavailable",
        worst.ownerless,
        "no owner answers ",
        nodeName(worst.id),
        ", so calls wait"
      );
      for (const { id, blocked } of reports) {
        add(
          "unavailable",
          blocked,
          nodeName(id),
          " does not reach a majority of the replicas, so calls wait"
        );
      }
      if (reports.some(({ isFrozen }) => isFrozen)) {
        add(
          void 0,
          partitions,
          "frozen by a move or an unfinished restore, so calls are refused"
        );
      }
      add(
        "replicas",
        sum(reports, "underReplicated"),
        "fewer replicas than configured"
      );
      const stuck = reports.reduce((total, one) => total + (one.stuck ?? 0), 0);
      if (stuck > 0) {
        const text = \`: \${counted(stuck, "published item")} \${stuck === 1 ? "does" : "do"} not arrive. "devts stuck list" says why\`;
        problems.push({
          isSevere: true,
          symptom: "delay",
          parts: [make("b", "name", name), text]
        });
      }
      return problems;
    }
    function voterProblems({ nodes }) {
      const most = Math.max(
        1,
        ...nodes.map(({ view }) => view?.missingVoters ?? 0)
      );
      const [first, ...others] = nodes.filter(
        ({ view }) => view?.missingVoters === most
      );
      if (first === void 0) return [];
      const more = others.length > 0 ? \` and \${counted(others.length, "more node")}\` : "";
      const text = \`\${more} cannot reach \${counted(most, "voter")}, so the cluster tolerates fewer failures\`;
      return [{
        isSevere: false,
        symptom: "replicas",
        parts: [nodeName(first.id), text]
      }];
    }
    return (cluster) => {
      const {
        nodes,
        queues = [],
        topics = [],
        workflows = [],
        canRetry: canRead = false
      } = cluster;
      const byName = /* @__PURE__ */ new Map();
      for (const { id, view } of nodes) {
        for (const one of view?.objects ?? []) {
          byName.set(one.name, [...byName.get(one.name) ?? [], { ...one, id }]);
        }
      }
      const features = [...queues, ...topics, ...workflows];
      const shown = [...byName].filter(
        ([name]) => !features.some((one) => one.name === name)
      );
      const isComplete = nodes.every(
        ({ member, view }) => view || member === "failed"
      );
      const unowned = shown.filter(
        ([, reports]) => isComplete && sum(reports, "waiting") > 0 && reports.every(({ owned, ownerless }) => owned + ownerless === 0)
      ).map(([name, reports]) => ({
        isSevere: true,
        symptom: "unavailable",
        parts: [
          make("b", "name", name),
          \` has no owner, and \${counted(sum(reports, "waiting"), "waiting call")}\`
        ]
      }));
      find("objects-section").hidden = shown.length === 0;
      table(
        "objects",
        ["objects", "partitions by owner", "in memory", "waiting calls"],
        shown.map(([name, reports]) => [
          make("b", "name", name),
          ownersOf(reports, isComplete),
          rounded(sum(reports, "objects")),
          rounded(sum(reports, "waiting"))
        ]),
        ""
      );
      showLargest(shown.flatMap(([, reports]) => reports), canRead);
      rows.offer(shown.map(([name]) => name), canRead);
      return [
        ...voterProblems(cluster),
        ...unowned,
        ...[...byName].flatMap(([name, reports]) => problemsOf(name, reports))
      ];
    };
  }

  // devts/inspect/page/problems.ts
  var MAX_PROBLEMS = 20;
  function problemItems({ make }, problems) {
    const items = problems.slice(0, MAX_PROBLEMS).map(
      ({ isSevere, parts }) => make("li", isSevere ? "severe" : "", make("span", "", ...parts))
    );
    const more = problems.length - items.length;
    return more > 0 ? [...items, make("li", "", \`and \${more} more\`)] : items;
  }
  function pageProblems({ named, nodeName, rounded, size }, now) {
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
    const SYMPTOMS = {
      handlerErrors: "errors",
      handlersStuck: "errors",
      dropped: "loss",
      missed: "loss",
      deliveriesFailed: "loss",
      undelivered: "loss"
    };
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
        const reason = named(
          \`: \${why.replace("cannot be dialled: Cannot connect to ", "")}\`
        );
        const problem = { isSevere: true, symptom: "link", node: id };
        if (from.length > 1) {
          const who = \`\${from.length} nodes have no connection to \`;
          return [{ ...problem, parts: [who, nodeName(id), ...reason] }];
        }
        const isMutual = byNode.get(first)?.from.join() === id;
        if (isMutual && first < id) return [];
        const parts = isMutual ? [nodeName(id), " and ", nodeName(first), " have no connection"] : [nodeName(first), " has no connection to ", nodeName(id)];
        return [{ ...problem, parts: [...parts, ...reason] }];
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
          symptom: "link",
          node: nodes[to]?.id ?? "",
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
        const symptom = SYMPTOMS[counter];
        return [{ isSevere: false, parts, ...symptom && { symptom } }];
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

  // devts/inspect/page/outages.ts
  var FAILOVER = 9e4;
  var NOTICE = 5e3;
  var NAMED = 3;
  function pageOutages(elements) {
    const { find, make, counted, named, nodeName, time } = elements;
    const shown = /* @__PURE__ */ new Map();
    let shownKinds = "";
    function newItem() {
      const [head, summary] = [make("div", ""), make("summary", "")];
      const list = make("ul", "problems");
      const folded = make("details", "", summary, list);
      return { item: make("li", "", head, folded), head, folded, summary, list };
    }
    function listed(ids) {
      const all = ids.slice(0, NAMED).map(nodeName);
      if (ids.length > NAMED) all.push(\`\${ids.length - NAMED} more\`);
      return all.flatMap(
        (one, at) => at === 0 ? [one] : [at === all.length - 1 ? " and " : ", ", one]
      );
    }
    function database({ nodes, known = [] }) {
      const down = nodes.flatMap(
        ({ id, view }) => view?.isDatabaseDown ? [{ id, ...view }] : []
      );
      if (down.length === 0) return null;
      const isPartial = nodes.some(
        ({ view }) => view && !view.isDatabaseDown && ["web", "worker"].includes(view.profile.role)
      );
      const longest = Math.max(...down.map(({ outageTime }) => outageTime));
      const cause = down.find((one) => one.databaseError)?.databaseError;
      const failedBefore = known.filter(
        ({ goneFor }) => (goneFor ?? 0) > longest + NOTICE
      );
      return {
        kind: "database",
        isSevere: true,
        title: [
          ...isPartial || down.length === 1 ? [...listed(down.map(({ id }) => id)), " cannot use the database"] : ["No server can use the database"],
          longest > 0 ? \`, for \${time(longest)} now\` : ""
        ],
        details: named(cause ?? "The last warnings have the cause."),
        // Handlers fail, too, if they call objects or use the database themselves.
        explains: ({ symptom, node }) => symptom !== void 0 && !failedBefore.some(({ id }) => id === node)
      };
    }
    function workers({ nodes, known = [] }) {
      const roles = new Map(known.map(({ id, role }) => [id, role]));
      const gone = goneIn(nodes);
      const present = nodes.filter(({ id }) => !gone.includes(id));
      const isDown = present.some(({ id }) => roles.get(id) === "web") && present.every(
        ({ id, view }) => roles.get(id) === "web" || roles.get(id) === "server" && view?.objects.every((one) => !one.owned)
      );
      if (!isDown) return null;
      const [last] = known.flatMap(
        ({ id, role, goneFor }) => role === "worker" && goneFor !== null ? [{ id, goneFor }] : []
      ).sort((a, b) => a.goneFor - b.goneFor);
      const how = last && gone.includes(last.id) ? "failed" : "left";
      return {
        kind: "workers",
        isSevere: true,
        title: ["No worker is running"],
        details: [
          ...last ? [
            "The last one, ",
            nodeName(last.id),
            \`, \${how} \${time(last.goneFor)} ago. \`
          ] : [],
          "Web nodes own no keys, so calls, jobs, messages and runs wait. Start a server without callOnly."
        ],
        explains: ({ symptom, node }) => symptom === "link" ? gone.some((id) => id === node && roles.get(id) !== "web") : symptom !== void 0
      };
    }
    function goneIn(nodes) {
      const answering = nodes.flatMap(({ view }) => view ?? []);
      return nodes.filter(
        ({ id, member, view }) => view === null && (member === "failed" || member === "suspect" || answering.length > 0 && answering.every(({ lost }) => lost.some((one) => one.id === id)))
      ).map(({ id }) => id);
    }
    function failures({ nodes, known = [] }, gone, problems) {
      if (gone.length === 0) return null;
      const ages = gone.map((id) => known.find((one) => one.id === id)?.goneFor);
      const age = Math.min(...ages.map((one) => one ?? 0));
      const hasFailed = nodes.every(
        ({ id, member }) => member === "failed" || !gone.includes(id)
      );
      const has = (wanted) => problems.some(({ symptom }) => symptom === wanted);
      const isRecent = age < FAILOVER;
      const isBlocking = has("unavailable") && (isRecent || has("replicas"));
      const why = nodes.flatMap(({ view }) => view?.lost ?? []).find(({ id }) => gone.includes(id))?.why;
      const verb = hasFailed ? \` failed\${age > 0 ? \` \${time(age)} ago\` : ""}\` : \` \${gone.length === 1 ? "does" : "do"} not answer\`;
      const result = isBlocking ? "Calls wait." : hasFailed && !has("unavailable") ? "The other nodes continue." : "";
      return {
        kind: "nodes",
        isSevere: isBlocking || !hasFailed,
        isOver: hasFailed && !isRecent && !has("replicas"),
        title: [...listed(gone), verb],
        details: [
          ...why ? named(\`\${why.replace("cannot be dialled: ", "")}. \`) : [],
          result
        ],
        explains: ({ symptom, node = "" }) => symptom === "link" ? gone.includes(node) : symptom === "replicas" || symptom === "loss" && isRecent || symptom !== void 0 && isBlocking
      };
    }
    function show(outage, results) {
      const parts = shown.get(outage.kind) ?? newItem();
      shown.set(outage.kind, parts);
      parts.item.className = outage.isSevere ? "severe" : "";
      parts.head.replaceChildren(
        make("h2", "", ...outage.title),
        make("p", "", ...outage.details)
      );
      parts.folded.hidden = results.length === 0;
      parts.summary.textContent = counted(results.length, "consequence");
      parts.list.replaceChildren(...problemItems(elements, results));
      return parts.item;
    }
    return (cluster, problems) => {
      const cause = database(cluster) ?? workers(cluster);
      const gone = goneIn(cluster.nodes).filter(
        (node) => !cause?.explains({ isSevere: true, parts: [], symptom: "link", node })
      );
      const failed = failures(
        cluster,
        gone,
        problems.filter((one) => !cause?.explains(one))
      );
      let others = problems;
      const outages = [];
      const items = [];
      for (const outage of [cause, failed].filter((one) => one !== null)) {
        const results = others.filter(outage.explains);
        others = others.filter((problem) => !results.includes(problem));
        if (outage.isOver) {
          const parts = [...outage.title, ": ", ...outage.details];
          others = [...others, { isSevere: false, parts }];
        } else {
          outages.push(outage);
          items.push(show(outage, results));
        }
      }
      const kinds = outages.map(({ kind }) => kind).join();
      if (kinds !== shownKinds) find("outages").replaceChildren(...items);
      shownKinds = kinds;
      find("outages").hidden = outages.length === 0;
      return { others, outages: outages.length };
    };
  }

  // devts/inspect/page/queues.ts
  function pageQueues({ find, make, counted, time }, features) {
    let shown = "";
    function showQueues(queues) {
      const readyOf = ({ counts, stats }) => Math.max(0, (counts?.["waiting"] ?? 0) - (stats?.delayed ?? 0));
      features.table("queues", queues, {
        queue: ({ name, counts, stats, outbox }) => features.title(
          name,
          stats?.paused ? "paused" : noteOf(!outbox?.isOrphaned, counts)
        ),
        ready: (one) => one.counts && readyOf(one),
        oldest: (one) => one.stats && readyOf(one) > 0 ? time(one.stats.oldestWait) : null,
        delayed: ({ stats }) => stats?.delayed,
        running: ({ counts }) => counts && (counts["running"] ?? 0),
        failed: ({ counts }) => counts && (counts["failed"] ?? 0),
        "jobs/s": ({ name, counts }) => counts && features.rate(\`queue \${name}\`, counts["ended"] ?? 0),
        ...queues.some(({ outbox }) => outbox) && { outbox: ({ outbox }) => outbox?.count ?? 0 }
      });
    }
    function showFailed(queues, canRetry) {
      const jobs = queues.flatMap(
        ({ name, failed }) => failed.map((job) => ({ ...job, name }))
      );
      features.table("failed", jobs, {
        queue: ({ name }) => make("b", "name", name),
        "failed job": ({ id }) => make("span", "", id),
        error: ({ error }) => features.error(error),
        "": ({ name, id }) => Object.assign(retryButton(name, id), { hidden: !canRetry })
      });
    }
    function retryButton(queue, id) {
      const route = () => \`retry/\${encodeURIComponent(queue)}/\${encodeURIComponent(id)}\`;
      return features.retryButton("Retry", route, (button) => {
        button.textContent = "Retried";
        shown = "";
      });
    }
    function problemsOf({ name, counts, failed, outbox }) {
      if (outbox?.isOrphaned) return [];
      const queue = ["The queue ", make("b", "name", name)];
      if (counts === null) return [features.noAnswer("queue", name)];
      const { failed: count = 0 } = counts;
      if (count === 0) return [];
      const more = count > failed.length ? \`; \${failed.length} are below, and "devts jobs list \${name} failed" has all\` : "";
      const text = \` has \${counted(count, "failed job")}\${more}\`;
      return [{ isSevere: false, parts: [...queue, text] }];
    }
    return ({ queues = [], canRetry = false }) => {
      find("queues-section").hidden = queues.length === 0;
      showQueues(queues);
      const failed = JSON.stringify(
        queues.map(({ name, failed: failed2 }) => [name, failed2])
      );
      if (failed !== shown) showFailed(queues, canRetry);
      shown = failed;
      const inOutbox = queues.flatMap(
        (one) => outboxProblems(one.outbox?.problem)
      );
      return [...inOutbox, ...queues.flatMap(problemsOf)];
    };
  }

  // devts/inspect/page/rows.ts
  function pageRows({ find, make, named, table }, read) {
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
        note.replaceChildren(
          ...named(error instanceof Error ? error.message : String(error))
        );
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

  // devts/inspect/page/time_scale.ts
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

  // devts/inspect/page/timeline.ts
  var MIN_LABELLED = 0.07;
  function timelineOf({ make, named }, run, open) {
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
      const note = make(
        "span",
        state === "failed" ? "bad" : "",
        ...linkOf(step),
        ...named(noteOf2(step))
      );
      note.title = error?.stack ?? error?.message ?? "";
      const bands = folds.map((fold) => placed("fold", fold));
      return make("div", "", title, make("span", "track", ...bands, bar), note);
    }
    function linkOf({ child }) {
      if (!child) return [];
      const { kind, name, id, method } = child;
      if (kind === "job") return [\`job of \${name}: \`];
      if (kind === "method") return [\`\${method}() of \${name} / \${id}: \`];
      const button = make("button", "key", \`run of \${name}\`);
      button.title = id;
      button.onclick = () => open(name, id);
      return [button, ": "];
    }
    function noteOf2(step) {
      const { kind, state, attempts, due, error, isTimedOut } = step;
      const time = duration(endOf(step) - step.started);
      const left = due === null ? "" : due >= run.now ? \`in \${duration(due - run.now)}\` : \`\${duration(run.now - due)} ago\`;
      if (state === "cancelled") return \`cancelled after \${time}\`;
      if (kind === "patched") return "took the new branch";
      if (kind === "sleep") return left ? \`ends \${left}\` : time;
      if (kind === "waitFor") {
        if (state === "waiting") {
          return left ? \`times out \${left}\` : \`waits for \${time}\`;
        }
        return \`\${isTimedOut ? "timed out" : "received"} after \${time}\`;
      }
      if (kind === "call" && state === "waiting") {
        return left ? \`times out \${left}\` : \`waits for \${time}\`;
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

  // devts/inspect/page/runs.ts
  function pageRuns(elements, features, ask) {
    const { find, make, table, counted, named } = elements;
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
          find(route).replaceChildren(make("p", "bad", ...named(text)));
          if (route === "run") find("timeline").replaceChildren();
        }
        return null;
      }
    }
    function rowOf(workflow, run) {
      const button = make("button", "key", run.id);
      button.onclick = () => open(workflow, run.id);
      const started = make("span", "", new Date(run.started).toLocaleString());
      return [
        button,
        started,
        make("span", "brief", ...named(run.error?.message ?? ""))
      ];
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
      return features.retryButton(
        "Retry",
        () => \`retry-run?\${new URLSearchParams({ workflow, id })}\`,
        () => open(workflow, id)
      );
    }
    function parentLine({ workflow, id, step }) {
      const button = make("button", "key", \`\${workflow} / \${id}\`);
      button.onclick = () => open(workflow, id);
      return make("p", "", \`Awaited by the step "\${step}" of \`, button);
    }
    async function open(workflow, id) {
      live = null;
      const run = await read("run", { workflow, id });
      if (!run) return;
      const { state, started, ended, error, omitted, progress } = run;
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
        ...run.parent ? [parentLine(run.parent)] : [],
        ...progress ? [make("p", "", \`Progress: \${progress}\`)] : [],
        ...error ? [make("p", "bad", ...named(error.message))] : [],
        ...omitted > 0 ? [make("p", "empty", more)] : []
      );
      find("timeline").replaceChildren(...timelineOf(elements, run, open));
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

  // devts/inspect/page/servers.ts
  function serversOf(cluster, nameOf) {
    const { compare } = new Intl.Collator("en", { numeric: true });
    const nodes = cluster.nodes.map(({ view, ...node }) => ({
      ...node,
      view: view && { ...view, lost: view.lost.filter(({ id }) => !isCommand(id)) }
    }));
    const kept = nodes.filter(
      ({ id, view }) => !isCommand(id) || id === cluster.self && nodes.some(
        (other) => other.member === "alive" && view?.lost.some((lost) => lost.id === other.id)
      )
    ).sort((a, b) => compare(nameOf(a.id), nameOf(b.id)));
    const places = nodes.map((node) => kept.indexOf(node));
    const links = cluster.links.flatMap(([from, to, ...rest]) => {
      const [a = -1, b = -1] = [places[from], places[to]];
      return a < 0 || b < 0 ? [] : [[a, b, ...rest]];
    });
    return { ...cluster, nodes: kept, links };
  }

  // devts/inspect/page/tables.ts
  function pageTables({ find, make, named, nodeName, rounded, table, time }, history) {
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
      find("events-section").hidden = sorted.length === 0;
      table(
        "events",
        ["name", "events/s", "total", "handled by"],
        sorted.slice(0, 100).map(([name, { sent, rate, handlers }]) => [
          make("b", "name", name),
          rounded(rate),
          rounded(sent),
          handlers === 0 ? make("span", "bad", "no node") : make("span", "", handlers === 1 ? "1 node" : \`\${handlers} nodes\`)
        ]),
        ""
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
      find("states-section").hidden = rows.length === 0;
      table("states", ["name", "nodes", "entries", ""], rows, "");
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
      find("warnings-section").hidden = newest.length === 0;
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
            ...named(message),
            make("small", "", count > 1 ? \` \${count}\\xA0times\` : "")
          )
        ]),
        ""
      );
    }
    return { showEvents, showStates, showWarnings };
  }

  // devts/inspect/page/topics.ts
  function pageTopics({ find, make, counted, size, time }, features) {
    const LATE = 6e5;
    let shown = "";
    function retryButton({ topic, name, failed }) {
      return features.retryButton(
        \`Retry \${counted(failed, "dead letter")} of \${name} (\${topic})\`,
        () => \`retry-messages?\${new URLSearchParams({ topic, consumer: name })}\`,
        (button) => {
          button.textContent = "Retried";
          shown = "";
        }
      );
    }
    function problemsOf({ name, hasServer, stats, outboxProblem }) {
      if (hasServer && !stats) return [features.noAnswer("topic", name)];
      const problems = outboxProblems(outboxProblem);
      if (!stats) return problems;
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
      features.table("topics", topics, {
        topic: ({ name, hasServer, stats }) => features.title(name, noteOf(hasServer, stats)),
        messages: ({ stats }) => stats && stats.end - stats.start,
        size: ({ stats }) => stats && \`\${size(stats.bytes)} of \${size(stats.maxBytes)}\`,
        "kept for": ({ stats }) => stats && Number.isFinite(stats.maxAge) ? time(stats.maxAge) : null,
        "messages/s": ({ name, stats }) => stats && features.rate(\`topic \${name}\`, stats.end)
      });
      const consumers = topics.flatMap(
        ({ name: topic, stats }) => (stats?.consumers ?? []).map((one) => ({ ...one, topic }))
      );
      features.table("consumers", consumers, {
        consumer: (one) => features.title(one.name, \`of \${one.topic}\`),
        lag: (one) => one.lag,
        oldest: (one) => one.lag > 0 ? time(one.oldestWait) : null,
        retrying: (one) => one.retrying,
        "dead letters": (one) => one.failed,
        "last error": (one) => features.error(one.error)
      });
      const dead = consumers.filter(({ failed }) => canRetry && failed > 0);
      const counts = JSON.stringify(
        dead.map(({ topic, name, failed }) => [topic, name, failed])
      );
      if (counts !== shown) {
        find("dead-letters").replaceChildren(...dead.map(retryButton));
      }
      shown = counts;
      return topics.flatMap(problemsOf);
    };
  }

  // devts/inspect/page/trends.ts
  var GROWING_WAIT = 15e3;
  var STUCK_WAIT = 6e4;
  var COMPARED = 13e4;
  var MIN_COMPARED = 1e4;
  var DIP = 3e4;
  var BAR = 15e3;
  var MAX_ROWS = 8;
  var STATES = ["growing", "stuck", "shrinking", "paused"];
  var WORDS = {
    queue: ["Queue ", "ready job"],
    outbox: ["Outbox of ", "row"],
    consumer: ["Consumer ", "message"],
    alarms: ["Objects ", "overdue alarm"],
    overdue: ["Workflow ", "overdue run"],
    blocked: ["Workflow ", "blocked run"]
  };
  function baselineOf(past, count) {
    const recent = past.filter(([age]) => age <= COMPARED && age >= MIN_COMPARED);
    const earlier = recent.findLast(([age]) => age >= DIP) ?? recent[0];
    if (earlier && earlier[1] > count) {
      return recent.reduce((a, b) => b[1] >= a[1] ? b : a);
    }
    const minuteAgo = recent.findLast(
      ([age]) => age >= STUCK_WAIT - MIN_COMPARED
    );
    if (minuteAgo?.[1] === count) return void 0;
    return recent.findLast(([, size]) => size <= count / 20) ?? recent[0];
  }
  function pageTrends({ find, make, counted, rounded, time }) {
    function findingOf(trend, isPaused) {
      const { count, wait, past } = trend;
      if (count === null) return [];
      const [within, before] = baselineOf(past, count) ?? [0, count];
      const change = count - before;
      if (wait !== null && wait < (change > 0 ? GROWING_WAIT : STUCK_WAIT)) {
        return [];
      }
      const state = isPaused ? "paused" : change > 0 ? "growing" : change < 0 ? "shrinking" : "stuck";
      return [{ ...trend, count, state, change, within }];
    }
    function chartOf({ past, count }, minutes) {
      const points = [...past, [0, count]];
      const most = Math.max(...points.map(([, size]) => size));
      const length = minutes * 6e4 / BAR;
      const bars = Array.from({ length }, (_, at) => {
        const end = (length - 1 - at) * BAR;
        const point = points.findLast(
          ([age]) => age >= end && age < end + 3 * BAR
        );
        const bar = make("i", point ? "" : "unknown");
        if (!point) return bar;
        bar.style.height = \`\${100 * point[1] / most}%\`;
        bar.title = \`\${rounded(point[1])}, \${time(point[0])} ago\`;
        return bar;
      });
      const chart = make("span", "chart", ...bars);
      chart.setAttribute("role", "img");
      chart.setAttribute(
        "aria-label",
        \`Up to \${rounded(most)} in \${minutes} minutes\`
      );
      return chart;
    }
    function rowOf(finding, minutes) {
      const { kind, name, consumer, count, wait, state, change, within } = finding;
      const [feature, noun] = WORDS[kind];
      const title = [
        feature,
        ...consumer ? [make("b", "name", consumer), " of "] : [],
        make("b", "name", name)
      ];
      const sign = change > 0 ? "+" : "\\u2212";
      const notes = [
        change !== 0 && \`\${sign}\${rounded(Math.abs(change))} in \${duration(Math.round(within / 5e3) * 5e3)}\`,
        wait && \`oldest \${time(wait)}\`
      ];
      return make(
        "li",
        state,
        make("span", "state", state),
        make("span", "", ...title),
        make(
          "span",
          "",
          make("b", "", counted(count, noun)),
          make("small", "", notes.filter(Boolean).join(", "))
        ),
        chartOf(finding, minutes)
      );
    }
    return ({ trends = [], queues = [], topics = [], workflows = [], nodes }) => {
      find("trends-section").hidden = queues.length + topics.length + workflows.length === 0 && !nodes.some(({ view }) => view?.objects.length);
      const isPaused = ({ kind, name }) => kind === "queue" && queues.some((queue) => queue.name === name && queue.stats?.paused);
      const found = trends.flatMap((trend) => findingOf(trend, isPaused(trend))).sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state));
      const silent = new Set(
        trends.flatMap(({ name, count }) => count === null ? name : [])
      );
      const notes = [
        found.length > MAX_ROWS && \`And \${found.length - MAX_ROWS} more.\`,
        silent.size > 0 && \`No figures from \${[...silent].slice(0, MAX_ROWS).join(", ")}\${silent.size > MAX_ROWS ? " and others" : ""}.\`
      ].filter(Boolean).join(" ");
      const oldest = Math.max(0, ...found.map(({ past }) => past[0]?.[0] ?? 0));
      const minutes = Math.max(2, Math.ceil(oldest / 6e4));
      find("trends").replaceChildren(
        ...found.slice(0, MAX_ROWS).map((one) => rowOf(one, minutes))
      );
      find("trends-span").textContent = found.length > 0 ? \`last \${minutes} minutes\` : "";
      find("trends-note").textContent = notes || (found.length === 0 ? "Nothing is stuck or growing." : "");
      find("trends-note").className = notes ? "empty" : "fine";
      return found.length > 0;
    };
  }

  // devts/inspect/page/workflows.ts
  function pageWorkflows({ find, make, counted, rounded, table, time }, features, runs) {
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
      const counts = STUCK.map((state) => {
        const count = health?.[state] ?? 0;
        const text = health ? rounded(count) : "\\u2013";
        return count > 0 ? link(name, state, text) : make("span", "", text);
      });
      const others = ["running", "done", "cancelled"].map((state) => link(name, state, state));
      return [
        features.title(name, noteOf(hasServer, health)),
        ...counts,
        make("span", "owners", ...others)
      ];
    }
    function problemsOf({ name, hasServer, health }) {
      if (!health) return [features.noAnswer("workflow", name)];
      const advice = {
        blocked: ": its code no longer matches the stored steps. Roll the deploy back, or fix it",
        failed: "",
        overdue: \`, for up to \${time(health.delay)}: \${hasServer ? "start servers that execute runs, or add some" : "no server has it"}\`
      };
      return STUCK.filter((state) => health[state] > 0).map((state) => ({
        isSevere: state !== "failed",
        parts: [
          "The workflow ",
          make("b", "name", name),
          \` has \${counted(health[state], \`\${state} run\`)}\${advice[state]}\`
        ],
        ...state === "overdue" && { symptom: "delay" }
      }));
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
      const inOutbox = workflows.flatMap(({ outbox }) => outboxProblems(outbox));
      return [...inOutbox, ...workflows.flatMap(problemsOf)];
    };
  }

  // devts/inspect/page/script.ts
  function runPage(document2, window2) {
    const { origin, pathname } = window2.location;
    const base = origin + pathname.replace(/\\/?$/, "/");
    const elements = pageElements(document2, base);
    const { find, make, nodeName, rounded, size } = elements;
    const history = pageHistory();
    const elapsed = () => window2.performance.now();
    const problems = pageProblems(elements, elapsed);
    const tables = pageTables(elements, history);
    const features = new PageFeatures(elements, ask, elapsed);
    const showQueues = pageQueues(elements, features);
    const showTopics = pageTopics(elements, features);
    const runs = pageRuns(elements, features, ask);
    const showWorkflows = pageWorkflows(elements, features, runs);
    const showObjects = pageObjects(
      elements,
      pageRows(
        elements,
        async (query) => JSON.parse(await ask(\`rows?\${query}\`))
      )
    );
    const showNodes = pageNodes(elements, history, problems);
    const showOutages = pageOutages(elements);
    const showTrends = pageTrends(elements);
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
      const hasBacklogs = showTrends(cluster);
      const { others, outages } = showOutages(cluster, found);
      const hasShownAny = hasBacklogs || outages > 0;
      find("problems-section").hidden = hasShownAny && others.length === 0;
      find("problems-title").textContent = hasShownAny ? "Other problems" : "Problems";
      find("problems").replaceChildren(
        ...others.length === 0 ? [make("li", "fine", "No problems.")] : problemItems(elements, others)
      );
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
          elements.know(cluster.known ?? []);
          show(serversOf(cluster, elements.nameOf));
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
