// Keeps deliveries within the quotas of their user, group and topic. A pull or pop waits for its turn before it takes
// anything, so waiting starts no invisible time and counts as no attempt. If its time runs out first, it is answered as
// if nothing had arrived.
//
//   request ─► user's meter ─► group's meter ─► topic's meter ─► reads at most its ration ─► settles
//
// Each meter charges the ration in advance, because the read may wait for the disk while other requests pass.

import type { Caller } from '../../../auth/index.ts';
import { type Clock, type Timer, viewOf } from '../../../common/index.ts';
import { SysFlag } from '../../../message/index.ts';
import { BUILT_IN_GROUP, isDeadLetterTopic, REPLAY_GROUP_PREFIX } from '../../../protocol/index.ts';
import type { WaitingRequest } from '../../base/longpolling/waiting-request.ts';
import type { Rights } from '../../base/rights.ts';
import { FairMeter, type Turn } from './fair-meter.ts';
import { LIMITED_MS } from './meter.ts';
import { type MeterDependencies, Meters } from './meters.ts';

/** A request that may not wait for messages waits this long for its turn, or its client would ask without a pause. */
const MIN_WAIT_MS = 250;
/** It is shorter than LIMITED_MS, so that a group counts as limited all the time while it waits. */
const MAX_WAIT_MS = 10_000;
/** A request is answered this long before its client gives up. */
const EARLY_MS = 50;
/** A turn is kept this long for a proxy that must first find room for a long message. */
const KEPT_TURN_MS = 2000;
const MIN_SWEPT = 1024;

/** A request that reads messages. */
export interface Reader extends WaitingRequest {
  readonly caller: Caller | undefined;
  readonly member: string;
  readonly group: string;
  readonly queueId: number;
  /** It is set from the moment that the request may read until it has settled. */
  ration: Ration | undefined;
  /** Answers without messages. `hasWaited` is false if the request had no time left to wait for its turn. */
  putOff(hasWaited: boolean): void;
}

/** The number of messages that a request may read. */
export class Ration {
  readonly messages: number;
  /** The meters that have charged it. */
  readonly charged: Array<{ readonly meter: FairMeter; readonly turn: Turn }> = [];
  /** Called if the request reads all of it. */
  usedUp: (() => void) | undefined;
  /** Keeps it for the same reader's next request. Returns false if it must be settled instead. */
  keep: (() => boolean) | undefined;

  constructor(messages: number) {
    this.messages = messages;
  }
}

/** Tells the meters what a request with a ration has got: `messages`, as the records in `bytes[start, end)`. */
export function settle(reader: Pick<Reader, 'ration'>, messages = 0, bytes?: Uint8Array, start = 0, end = 0): void {
  let bodies: number | undefined;
  for (const { meter, turn } of reader.ration!.charged) {
    if (meter.msPerByte > 0 && bytes !== undefined) bodies ??= bodyBytes(bytes, start, end);
    meter.settle(turn, messages, bodies ?? 0);
  }
  if (messages >= reader.ration!.messages) reader.ration!.usedUp?.();
  reader.ration = undefined;
}

interface Wait {
  readonly reader: Reader;
  readonly topic: string;
  readonly ration: Ration;
  readonly meters: readonly FairMeter[];
  readonly untilMs: number;
  /** The turn that stands in a line now. */
  turn: Turn | undefined;
  timer: Timer | undefined;
}

export class DeliveryLimiter {
  /** Whether any delivery has a limit. Without one, a request reads nothing but this field. */
  isOn = false;
  readonly meters: Readonly<Record<'users' | 'groups' | 'topics', Meters<FairMeter>>>;
  readonly #clock: Clock;
  readonly #rights: Rights;
  readonly #waits = new Set<Wait>();
  /** The meter that has last held back a group in a topic, by `topic@group`. */
  readonly #slowed = new Map<string, { readonly meter: FairMeter; readonly atMs: number }>();
  /** The turns that wait for their readers to ask again, by `turnKey`. */
  readonly #kept = new Map<string, { readonly ration: Ration; readonly timer: Timer }>();
  #sweepAt = MIN_SWEPT;

  constructor(deps: MeterDependencies & { readonly rights: Rights }) {
    const create = (resource: string): FairMeter => new FairMeter(resource, deps.peerClock);
    this.#clock = deps.peerClock;
    this.#rights = deps.rights;
    this.meters = {
      users: new Meters(deps, 'User', 'deliver', create),
      groups: new Meters(deps, 'Group', 'deliver', create),
      topics: new Meters(deps, 'Topic', 'deliver', create),
    };
  }

  refresh(): void {
    const all = Object.values(this.meters);
    for (const meters of all) {
      meters.refresh();
      for (const meter of meters.all()) meter.reschedule();
    }
    this.isOn = all.some(({ isOn }) => isOn);
  }

  /**
   * Returns true if the request may read now; if it is limited, it has a `ration` then. Otherwise the request is later
   * resumed with a ration, put off or forgotten. `leftMs` is undefined if it may not wait for messages.
   */
  admits(reader: Reader, topic: string, wanted: number, leftMs: number | undefined): boolean {
    if (reader.ration !== undefined || wanted <= 0) return true;
    const meters = this.#metersOf(reader, topic);
    if (meters.length === 0) return true;
    const kept = this.#kept.size === 0 ? undefined : this.#takeKept(turnKey(reader, topic, wanted));
    if (kept !== undefined) {
      reader.ration = kept;
      return true;
    }
    const nowMs = this.#clock.monotonic();
    let messages = wanted;
    for (const meter of meters) messages = Math.min(messages, meter.sliceAt(nowMs));
    const waitMs = leftMs === undefined ? MIN_WAIT_MS : Math.min(leftMs - EARLY_MS, MAX_WAIT_MS);
    const untilMs = nowMs + waitMs;
    const ration = new Ration(messages);
    ration.keep = () => this.#keep(turnKey(reader, topic, wanted), ration);
    const wait: Wait = { reader, topic, ration, meters, untilMs, turn: undefined, timer: undefined };
    // A distant consumer never waits for its turn. It is slowed by getting less than it asks for.
    const tightest =
      messages < wanted
        ? meters.find((meter) => meter.sliceAt(nowMs) <= messages && meter.isDrawnOn(nowMs))
        : undefined;
    if (tightest !== undefined) {
      ration.usedUp = () => {
        // A request that has stood in a line is counted already.
        if (wait.timer === undefined) tightest.delayed++;
        this.#noteSlowed(wait, tightest);
      };
    }
    return this.#advance(wait, nowMs);
  }

  #keep(key: string, ration: Ration): boolean {
    if (this.#kept.has(key)) return false;
    const timer = this.#clock.after(KEPT_TURN_MS, () => settle({ ration: this.#takeKept(key) }));
    this.#kept.set(key, { ration, timer });
    return true;
  }

  #takeKept(key: string): Ration | undefined {
    const kept = this.#kept.get(key);
    kept?.timer.cancel();
    this.#kept.delete(key);
    return kept?.ration;
  }

  /** Takes back the charge for a message that was given back unseen. Its bytes were sent, and stay charged. */
  refund(reader: Pick<Reader, 'caller' | 'group'>, topic: string): void {
    if (!this.isOn) return;
    for (const meter of this.#metersOf(reader, topic)) {
      meter.correct(-1, 0);
      meter.reschedule();
    }
  }

  /** Returns the text of the quota that has held a group back in a topic in the last seconds, if one has. */
  slowing(group: string, topic: string): string | undefined {
    const slowed = this.#slowed.get(`${topic}@${group}`);
    const isRecent = slowed !== undefined && this.#clock.monotonic() - slowed.atMs < LIMITED_MS;
    return isRecent && slowed.meter.hasLimit ? slowed.meter.text : undefined;
  }

  /** Ends all waits, or those that `test` selects, as if their time were up. */
  answerAll(test: (reader: Reader) => boolean = () => true): void {
    for (const wait of [...this.#waits]) if (test(wait.reader)) this.#giveUp(wait, (reader) => reader.putOff(false));
  }

  /** Drops all waiting requests without an answer, as `WaitingRoom.stop` does. */
  stop(): void {
    for (const key of this.#kept.keys()) this.#takeKept(key);
    for (const wait of [...this.#waits]) this.#giveUp(wait, (reader) => reader.forget());
  }

  #metersOf(reader: Pick<Reader, 'caller' | 'group'>, topic: string): FairMeter[] {
    const { groups, topics, users } = this.meters;
    const meters: FairMeter[] = [];
    const ofUser = reader.caller?.username ? users.of(reader.caller.username) : undefined;
    if (ofUser !== undefined) meters.push(ofUser);
    const ofGroup = groups.of(reader.group);
    const ofTopic = topics.of(topic);
    if ((ofGroup ?? ofTopic) === undefined || this.#isTool(reader, topic)) return meters;
    if (ofGroup !== undefined) meters.push(ofGroup);
    if (ofTopic !== undefined) meters.push(ofTopic);
    return meters;
  }

  /** Anybody can give a group the name of a tool's, so the name alone lifts no quota where users are known. */
  #isTool({ caller, group }: Pick<Reader, 'caller' | 'group'>, topic: string): boolean {
    if (group.startsWith(REPLAY_GROUP_PREFIX)) return isDeadLetterTopic(topic);
    return BUILT_IN_GROUP.test(group) && (caller === undefined || this.#rights.isSuper(caller.username));
  }

  /** Passes the remaining meters. Returns false if the request stands in the line of one. */
  #advance(wait: Wait, nowMs: number): boolean {
    const { meters, ration, reader } = wait;
    while (ration.charged.length < meters.length) {
      const meter = meters[ration.charged.length]!;
      const granted = (): void => this.#granted(wait, meter, turn);
      const turn: Turn = { member: reader.member, messages: ration.messages, bytes: 0, granted };
      if (!meter.enter(turn, nowMs)) {
        this.#standInLine(wait, meter, turn);
        return false;
      }
      ration.charged.push({ meter, turn });
    }
    this.#endWait(wait);
    return true;
  }

  #standInLine(wait: Wait, meter: FairMeter, turn: Turn): void {
    wait.turn = turn;
    this.#noteSlowed(wait, meter);
    if (wait.timer !== undefined) return;
    const ms = Math.ceil(wait.untilMs - this.#clock.monotonic());
    this.#waits.add(wait);
    wait.timer = this.#clock.after(Math.max(0, ms), () => this.#giveUp(wait, (reader) => reader.putOff(ms > 0)));
  }

  #granted(wait: Wait, meter: FairMeter, turn: Turn): void {
    wait.turn = undefined;
    wait.ration.charged.push({ meter, turn });
    if (!wait.reader.isWanted) this.#giveUp(wait, (reader) => reader.forget());
    else if (this.#advance(wait, this.#clock.monotonic())) wait.reader.resume();
  }

  #giveUp(wait: Wait, end: (reader: Reader) => void): void {
    const { meters, ration, reader, turn } = wait;
    if (turn !== undefined) meters[ration.charged.length]!.leave(turn);
    this.#endWait(wait);
    settle(reader);
    end(reader);
  }

  #endWait(wait: Wait): void {
    wait.reader.ration = wait.ration;
    if (wait.timer === undefined) return;
    wait.timer.cancel();
    this.#waits.delete(wait);
  }

  #noteSlowed({ reader, topic }: Wait, meter: FairMeter): void {
    const nowMs = this.#clock.monotonic();
    meter.limitedAtMs = nowMs;
    this.#slowed.set(`${topic}@${reader.group}`, { meter, atMs: nowMs });
    if (this.#slowed.size < this.#sweepAt) return;
    for (const [key, { atMs }] of this.#slowed) if (nowMs - atMs >= LIMITED_MS) this.#slowed.delete(key);
    this.#sweepAt = Math.max(MIN_SWEPT, 2 * this.#slowed.size);
  }
}

function turnKey({ caller, group, member, queueId }: Reader, topic: string, wanted: number): string {
  return `${topic}@${group}@${queueId}@${wanted}@${caller?.username}@${member}`;
}

const SYS_FLAG_AT = 36;
/** This holds for two IPv4 hosts. Each IPv6 host moves the field by 12 bytes. */
const BODY_LENGTH_AT = 84;
const IPV6_MORE = 12;

/** Adds up the bodies of the records in `bytes[start, end)`. */
function bodyBytes(bytes: Uint8Array, start: number, end: number): number {
  const view = viewOf(bytes);
  let sum = 0;
  for (let at = start, size = 0; at + BODY_LENGTH_AT < end; at += size) {
    size = Math.max(BODY_LENGTH_AT, view.getUint32(at));
    const sysFlag = view.getInt32(at + SYS_FLAG_AT);
    const hosts = (sysFlag & SysFlag.BORNHOST_V6 ? IPV6_MORE : 0) + (sysFlag & SysFlag.STOREHOST_V6 ? IPV6_MORE : 0);
    const field = at + BODY_LENGTH_AT + hosts;
    if (field + 4 <= end) sum += Math.min(size, view.getUint32(field));
  }
  return sum;
}
