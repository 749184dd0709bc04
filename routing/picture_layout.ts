// @ts-types="npm:@types/d3-force@3.0.10"
import {
  type Force,
  forceCollide,
  forceLink,
  forceManyBody,
  forceX,
  forceY,
  type SimulationLinkDatum,
  type SimulationNodeDatum,
} from "d3-force";
import { seededRandom } from "./common/random.ts";
import type { NodeId } from "./types.ts";

/** A position. */
export interface Point {
  readonly x: number;
  readonly y: number;
}

/** The size of a drawing and of its margins, in pixels. */
export interface Frame {
  readonly width: number;
  readonly height: number;
  readonly top: number;
  readonly side: number;
  readonly bottom: number;
}

interface Body extends SimulationNodeDatum {
  readonly id: NodeId;
  x: number;
  y: number;
  vx: number;
  vy: number;
}

/** Number of steps of the simulation. */
const STEPS = 300;
/**
 * Strength of the forces after the last step, and part of the speed that remains after
 * each.
 */
const COOL = 0.001;
const DRAG = 0.6;
/** Preferred distance of linked nodes, and radius that each node needs. */
const DISTANCE = 80;
const ROOM = 36;
const REPULSION = -700;
const GRAVITY = 0.01;
/** Strength of the forces below which nodes cannot pass each other. */
const UNTANGLED = 0.1;
/** Minimum distance of a node from the links of others, in pixels. */
const CLEAR = 26;
/** Penalty for a link behind a node, compared with two links that cross. */
const HIDDEN = 4;
/** Number of layouts to compare. */
const TRIES = 16;
/** Number of nodes times links above which there is only one layout, because it takes long. */
const SMALL = 2_000;
/** Height of a node with its label, in pixels. */
const ROW = 56;
/** Maximum scale of a small network. */
const MOST_SPREAD = 1.7;

/**
 * Places nodes by forces (d3-force): linked nodes attract each other, and all nodes
 * repel each other. Of several layouts, the one with the fewest crossing links is
 * returned. Nodes without links are in rows at the bottom. The result does not depend
 * on the order of nodes and links.
 *
 * @param first This node is on the left half, where people begin to read.
 */
export function layOut(
  ids: readonly NodeId[],
  links: readonly (readonly [NodeId, NodeId])[],
  frame: Frame,
  first: NodeId | null,
): ReadonlyMap<NodeId, Point> {
  const linked = new Set(links.flat());
  const sorted = [...ids].sort(compare);
  const alone = sorted.filter((id) => !linked.has(id));
  const pairs = [...links].sort((one, other) =>
    compare(one.join(" "), other.join(" "))
  );
  const { rows, height } = inRows(alone, frame);
  const most = linked.size * links.length > SMALL ? 1 : TRIES;
  let best: Map<NodeId, Point> = new Map();
  let fewest = Infinity;
  for (let seed = 1; seed <= most && fewest > 0; seed++) {
    const bodies = scattered(
      sorted.filter((id) => linked.has(id)),
      pairs,
      seed,
    );
    relax(bodies, pairs, seed);
    layDown(bodies);
    const places = fit(bodies, { ...frame, bottom: frame.bottom + height });
    const faults = most === 1 ? 0 : faultsOf(pairs, places);
    if (faults >= fewest) continue;
    fewest = faults;
    best = places;
  }
  const isMirrored = (best.get(first ?? "")?.x ?? 0) > frame.width / 2;
  if (isMirrored) {
    for (const [id, { x, y }] of best) best.set(id, { x: frame.width - x, y });
  }
  return new Map([...best, ...rows]);
}

/** Places nodes without links in rows at the bottom. Returns their height too. */
function inRows(
  ids: readonly NodeId[],
  { width, height, side, bottom }: Frame,
): { readonly rows: Map<NodeId, Point>; readonly height: number } {
  const columns = Math.max(1, Math.floor((width - 2 * side) / (2 * ROW)));
  const count = Math.ceil(ids.length / columns);
  const rows = new Map(ids.map((id, at): [NodeId, Point] => [id, {
    x: side + 2 * ROW * (at % columns),
    y: height - bottom - ROW * (count - 1 - Math.floor(at / columns)),
  }]));
  return { rows, height: ROW * count };
}

/**
 * Returns the initial positions. They depend on the distances from both ends of the
 * network (horizontal) and from the node farthest from these (vertical), and on chance.
 */
function scattered(
  ids: readonly NodeId[],
  links: readonly (readonly [NodeId, NodeId])[],
  seed: number,
): Body[] {
  const random = seededRandom(seed);
  const ways = waysOf(links);
  const one = farthest(distances(ids[0] ?? "", ways));
  const fromOne = distances(one, ways);
  const fromOther = distances(farthest(fromOne), ways);
  const least = new Map(
    [...fromOne].map((
      [id, far],
    ) => [id, Math.min(far, fromOther.get(id) ?? 0)]),
  );
  const fromThird = distances(farthest(least), ways);
  const noise = (): number => random() - 0.5;
  return ids.map((id) => {
    const across = (fromOne.get(id) ?? 0) - (fromOther.get(id) ?? 0);
    const down = fromThird.get(id) ?? 0;
    return {
      id,
      x: DISTANCE * (across / 2 + noise()),
      y: DISTANCE * (down + noise()),
      vx: 0,
      vy: 0,
    };
  });
}

function waysOf(
  links: readonly (readonly [NodeId, NodeId])[],
): ReadonlyMap<NodeId, readonly NodeId[]> {
  const ways = new Map<NodeId, NodeId[]>();
  for (const [a, b] of links) {
    for (const [from, to] of [[a, b], [b, a]] as const) {
      const known = ways.get(from);
      if (known === undefined) ways.set(from, [to]);
      else known.push(to);
    }
  }
  return ways;
}

/** Returns the number of links between a node and each other one, nearest first. */
function distances(
  from: NodeId,
  ways: ReadonlyMap<NodeId, readonly NodeId[]>,
): Map<NodeId, number> {
  const found = new Map([[from, 0]]);
  for (const [id, far] of found) {
    for (const next of ways.get(id) ?? []) {
      if (!found.has(next)) found.set(next, far + 1);
    }
  }
  return found;
}

function farthest(from: ReadonlyMap<NodeId, number>): NodeId {
  let best: readonly [NodeId, number] = ["", -1];
  for (const one of from) if (one[1] > best[1]) best = one;
  return best[0];
}

/** Returns the number of crossing links, and of links behind nodes. */
function faultsOf(
  links: readonly (readonly [NodeId, NodeId])[],
  places: ReadonlyMap<NodeId, Point>,
): number {
  let count = 0;
  for (const [a, b] of links) {
    const [from, to] = [places.get(a), places.get(b)];
    for (const [id, place] of places) {
      if (id === a || id === b || !from || !to) continue;
      if (distanceTo(place, from, to) < CLEAR) count += HIDDEN;
    }
  }
  for (const [at, [a, b]] of links.entries()) {
    for (const [c, d] of links.slice(at + 1)) {
      if (a === c || a === d || b === c || b === d) continue;
      const [p, q, r, s] = [a, b, c, d].map((id) => places.get(id));
      if (p && q && r && s && isCrossing(p, q, r, s)) count++;
    }
  }
  return count;
}

function isCrossing(p: Point, q: Point, r: Point, s: Point): boolean {
  return isLeft(p, q, r) !== isLeft(p, q, s) &&
    isLeft(r, s, p) !== isLeft(r, s, q);
}

/** Returns the distance of a point from a line. */
function distanceTo(point: Point, from: Point, to: Point): number {
  const [dx, dy] = [to.x - from.x, to.y - from.y];
  const along = ((point.x - from.x) * dx + (point.y - from.y) * dy) /
    (dx * dx + dy * dy || 1);
  const part = Math.max(0, Math.min(1, along));
  return Math.hypot(
    point.x - from.x - part * dx,
    point.y - from.y - part * dy,
  );
}

function isLeft(from: Point, to: Point, { x, y }: Point): boolean {
  return (to.x - from.x) * (y - from.y) > (to.y - from.y) * (x - from.x);
}

/**
 * Moves the nodes like `forceSimulation`, but without its timer. They only keep their
 * distance once most links are untangled.
 */
function relax(
  bodies: Body[],
  links: readonly (readonly [NodeId, NodeId])[],
  seed: number,
): void {
  const random = seededRandom(seed);
  const pairs = links.map(([source, target]) => ({ source, target }));
  const reach = DISTANCE * Math.sqrt(bodies.length) * 4;
  const forces: readonly Force<Body, SimulationLinkDatum<Body>>[] = [
    forceLink<Body, SimulationLinkDatum<Body>>(pairs)
      .id(({ id }) => id).distance(DISTANCE),
    forceManyBody<Body>().strength(REPULSION).distanceMax(reach),
    forceX<Body>(0).strength(GRAVITY),
    forceY<Body>(0).strength(GRAVITY),
  ];
  const room = forceCollide<Body>(ROOM);
  for (const force of [...forces, room]) force.initialize?.(bodies, random);
  const keep = COOL ** (1 / STEPS);
  for (let alpha = 1; alpha > COOL; alpha *= keep) {
    for (const force of forces) force(alpha);
    if (alpha < UNTANGLED) room(alpha);
    for (const body of bodies) {
      body.x += body.vx *= DRAG;
      body.y += body.vy *= DRAG;
    }
  }
}

/** Rotates the layout so that it is as wide as possible. */
function layDown(bodies: Body[]): void {
  const x = spanOf(bodies.map((body) => body.x)).middle;
  const y = spanOf(bodies.map((body) => body.y)).middle;
  let [xx, yy, xy] = [0, 0, 0];
  for (const body of bodies) {
    xx += (body.x - x) ** 2;
    yy += (body.y - y) ** 2;
    xy += (body.x - x) * (body.y - y);
  }
  const angle = Math.atan2(2 * xy, xx - yy) / 2;
  const [cos, sin] = [Math.cos(angle), Math.sin(angle)];
  for (const body of bodies) {
    [body.x, body.y] = [
      cos * body.x + sin * body.y,
      cos * body.y - sin * body.x,
    ];
  }
}

/** Scales the layout to the frame, and centres it. */
function fit(
  bodies: readonly Body[],
  { width, height, top, side, bottom }: Frame,
): Map<NodeId, Point> {
  const xs = spanOf(bodies.map(({ x }) => x));
  const ys = spanOf(bodies.map(({ y }) => y));
  const scale = Math.min(
    MOST_SPREAD,
    (width - 2 * side) / Math.max(1, xs.length),
    (height - top - bottom) / Math.max(1, ys.length),
  );
  const middle = top + (height - top - bottom) / 2;
  return new Map(bodies.map(({ id, x, y }) => [id, {
    x: width / 2 + scale * (x - xs.middle),
    y: middle + scale * (y - ys.middle),
  }]));
}

function spanOf(values: readonly number[]): { middle: number; length: number } {
  const least = values.reduce((a, b) => Math.min(a, b), Infinity);
  const most = values.reduce((a, b) => Math.max(a, b), -Infinity);
  if (least > most) return { middle: 0, length: 0 };
  return { middle: (least + most) / 2, length: most - least };
}

/** Compares two names. */
export function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
