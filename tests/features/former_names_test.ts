/**
 * Programs that use the former names of types and functions still compile and work. Tests of
 * former methods, options and events are in `node/tests/former_names_test.ts`.
 */
import { assertStrictEquals } from "@std/assert";
import type * as state from "@devts/node/state";
import * as nodeTesting from "@devts/node/testing";
import * as identity from "@devts/protocol/identity";
import * as secret from "@devts/protocol/secret";
import type * as routing from "@devts/routing";
import type * as routingTesting from "@devts/routing/testing";
import type * as transport from "@devts/transport";

/** Does not compile unless both types accept the same values. */
type Same<A extends B, B extends C, C = A> = [A, B, C];

type _Types = [
  Same<identity.Believed, identity.TrustOptions>,
  Same<nodeTesting.Action, nodeTesting.ScriptStep>,
  Same<nodeTesting.Ask, nodeTesting.ClientRequest>,
  Same<nodeTesting.Trouble, nodeTesting.FaultKind>,
  Same<routing.Carriage, routing.RouteKind>,
  Same<routing.Counted, routing.WithCounters>,
  Same<routing.DoubtingMembership, routing.SuspectingMembership>,
  Same<routing.Inspected, routing.InspectedPacket>,
  Same<routing.LinkingRouter, routing.ConnectingRouter>,
  Same<routing.MappingRouter, routing.TopologyRouter>,
  Same<routing.QueueingRouter, routing.QueueGroupRouter>,
  Same<routing.SelectiveRouter, routing.CostAwareRouter>,
  Same<routing.SiftingMembership, routing.FilteringMembership>,
  Same<routing.WaryMembership, routing.ConfirmingMembership>,
  Same<routing.Way, routing.RoutePath>,
  Same<routingTesting.Cut, routingTesting.NetworkPartition>,
  Same<routingTesting.Figures, routingTesting.Measurements>,
  Same<routingTesting.Spread, routingTesting.Distribution>,
  Same<routingTesting.Tap, routingTesting.PacketTap>,
  Same<routingTesting.Target, routingTesting.FigureLimit>,
  Same<routingTesting.Timed, routingTesting.TimedFault>,
  Same<state.Level, state.Durability>,
  Same<transport.Arriving, transport.IncomingMessage>,
  Same<transport.ArrivingConnection, transport.ProgressConnection>,
];

Deno.test("Former names of functions stand for the same functions", () => {
  assertStrictEquals(identity.identityOfKeys, identity.identityFromKeyPair);
  assertStrictEquals(identity.keyText, identity.encodePublicKey);
  assertStrictEquals(secret.secretText, secret.encodeSecret);
  assertStrictEquals(nodeTesting.simulate, nodeTesting.simulateStore);
});
