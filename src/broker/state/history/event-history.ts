// Keeps the broker's history of events (config/gantryEvents.json, docs/operate/monitoring.md).
//
// Events lie in five categories, each with its own limit, so that a finding that comes and goes can't push out a loss or a
// change. The copies of a broker group merge their histories: a slave adds its master's events to its own, and each
// copy drops old ones by itself. So a former master keeps what it could not hand on.
//
// The file maps an id to the event, with the fields that `gantry events --json` prints, and a `version` that rises with
// each update.

import {
  crc32,
  isLoss,
  type JsonObject,
  type LossKind,
  type NewEvent,
  type OffsetRange,
  type PrettyBean,
  type PrettyDocument,
  PrettyTable,
  type RecordedEvent,
} from '../../../common/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { EntryTable } from '../../base/entry-table.ts';
import { readTable } from '../../base/json-fields.ts';

/** `open` has the losses that nobody has acknowledged, and the silences that last. */
export const MAX_EVENTS = { open: 1000, outcomes: 500, changes: 1000, clients: 500, states: 500 } as const;
type Category = keyof typeof MAX_EVENTS;

const MAX_TEXT_CHARS = 600;
const MAX_NAME_CHARS = 300;
const MAX_RANGES = 16;
const MAX_IDS = 16;

export class EventHistory extends EntryTable {
  /** The messages lost since the start, by kind. */
  readonly lost: Map<LossKind, number> = new Map();
  readonly #address: string;
  /** Each category is in the order of the last updates. */
  readonly #categories: Record<Category, Map<string, RecordedEvent>> = {
    open: new Map(),
    outcomes: new Map(),
    changes: new Map(),
    clients: new Map(),
    states: new Map(),
  };
  /** The id of the open event for each kind, topic and group. */
  readonly #openIds = new Map<string, string>();
  #serial = 0;

  constructor(deps: ConfigDependencies, address: string) {
    super(deps, 'gantryEvents.json');
    this.#address = address;
  }

  override get size(): number {
    return Object.values(this.#categories).reduce((sum, category) => sum + category.size, 0);
  }

  override keys(): string[] {
    return this.all().map(({ id }) => id);
  }

  override entry(id: string): JsonObject | undefined {
    return this.#find(id) as JsonObject | undefined;
  }

  /** Takes an event of another copy, unless this one has it already. Nothing is ever removed that way. */
  override adoptEntry(id: string, entry: JsonObject | undefined): void {
    const event = entry && eventIn(id, entry);
    if (event !== undefined && event.version > (this.#find(id)?.version ?? 0)) this.#put(event);
  }

  all(): RecordedEvent[] {
    return Object.values(this.#categories).flatMap((category) => [...category.values()]);
  }

  /** Returns the losses that nobody has acknowledged, and the silences that last. */
  open(): RecordedEvent[] {
    return [...this.#categories.open.values()];
  }

  /** Events before this time may have been dropped. It is undefined while no category is full. */
  get completeSinceMs(): number | undefined {
    const full = (['outcomes', 'changes', 'clients', 'states'] as const).filter(
      (name) => this.#categories[name].size >= MAX_EVENTS[name],
    );
    if (full.length === 0) return undefined;
    return Math.max(...full.map((name) => this.#categories[name].values().next().value!.atMs));
  }

  isSilenced(group: string): boolean {
    return this.#openIds.has(subjectOf({ kind: 'silenced', group }));
  }

  /** Ends the silence of a group, if it has one. */
  consumerConnected(group: string): void {
    const silence = this.#openOf({ kind: 'silenced', group });
    if (silence !== undefined) this.close(silence, 'a consumer that connected');
  }

  /** A loss is saved at once, and any other event within a few seconds. */
  record(event: NewEvent): void {
    if (event.kind === 'silenced' && this.isSilenced(event.group!)) return;
    if (event.kind === 'resumed') this.#noteResumed(event);
    if (!isLoss(event)) return this.#put(this.#create(event));
    const kind = event.kind as LossKind;
    this.lost.set(kind, (this.lost.get(kind) ?? 0) + (event.count ?? 0));
    this.#addLoss(event);
    this.saveSoon();
  }

  /** Acknowledges a loss, or ends a silence. */
  close(event: RecordedEvent, by: string): RecordedEvent {
    const closed = { ...event, version: event.version + 1, closed: { atMs: this.deps.clock.now(), by } };
    this.#put(closed);
    return closed;
  }

  #addLoss(loss: NewEvent): void {
    // Nobody wants to hear of an abandoned group's losses, but they are still recorded, in the event of the silence.
    const silence = loss.group === undefined ? undefined : this.#openOf({ kind: 'silenced', group: loss.group });
    if (silence !== undefined) return this.#addTo(silence, { ...silence, count: loss.count });
    const known = this.#openOf(loss);
    if (known !== undefined) return this.#addTo(known, loss);
    if (this.#categories.open.size < MAX_EVENTS.open) return this.#put(this.#create(loss));
    const text = 'They are of more topics and groups than the history lists one by one.';
    const further = { kind: loss.kind, text, count: loss.count };
    const sum = this.#openOf(further);
    if (sum === undefined) this.#put(this.#create(further));
    else this.#addTo(sum, further);
  }

  #addTo(event: RecordedEvent, { count, msgIds, ranges }: NewEvent): void {
    this.#put({
      ...event,
      version: event.version + 1,
      lastMs: this.deps.clock.now(),
      count: count === undefined ? event.count : count + (event.count ?? 0),
      ranges: ranges === undefined ? event.ranges : joinRanges([...(event.ranges ?? []), ...ranges]),
      msgIds: msgIds === undefined ? event.msgIds : [...(event.msgIds ?? []), ...shortIds(msgIds)].slice(0, MAX_IDS),
    });
  }

  /** The loss ends when all of its transactions are known to be checked again. */
  #noteResumed({ msgIds = [], topic }: NewEvent): void {
    const parked = this.#openOf({ kind: 'parked', topic });
    if (parked === undefined) return;
    const resumedIds = [...(parked.resumedIds ?? [])];
    const timesIn = (list: readonly string[] = [], id: string): number => list.filter((one) => one === id).length;
    for (const id of msgIds) if (timesIn(parked.msgIds, id) > timesIn(resumedIds, id)) resumedIds.push(id);
    const updated = { ...parked, version: parked.version + 1, resumedIds };
    if (resumedIds.length === parked.count) this.close(updated, 'resuming them all');
    else this.#put(updated);
  }

  #create({ kind, text, topic, group, count, ranges, msgIds, by, finding }: NewEvent): RecordedEvent {
    const atMs = this.deps.clock.now();
    const origin = (crc32(Buffer.from(this.#address)) >>> 0).toString(36).slice(-4);
    let id: string;
    do id = `${Math.floor(atMs).toString(36)}-${origin}-${(this.#serial++).toString(36)}`;
    while (this.#find(id) !== undefined);
    return {
      id,
      kind,
      atMs,
      version: 1,
      address: this.#address,
      text: text.length > MAX_TEXT_CHARS ? `${text.slice(0, MAX_TEXT_CHARS)}…` : text,
      topic: topic?.slice(0, MAX_NAME_CHARS),
      group: group?.slice(0, MAX_NAME_CHARS),
      count,
      ranges: ranges && joinRanges(ranges),
      msgIds: msgIds && shortIds(msgIds),
      by: by?.slice(0, MAX_NAME_CHARS),
      finding,
    };
  }

  #find(id: string): RecordedEvent | undefined {
    const { open, outcomes, changes, clients, states } = this.#categories;
    return open.get(id) ?? outcomes.get(id) ?? changes.get(id) ?? clients.get(id) ?? states.get(id);
  }

  #openOf(subject: Subject): RecordedEvent | undefined {
    return this.#categories.open.get(this.#openIds.get(subjectOf(subject)) ?? '');
  }

  #put(event: RecordedEvent): void {
    this.#shelve(event);
    this.entryChanged(event.id);
  }

  #shelve(event: RecordedEvent): void {
    this.#drop(event);
    const name = categoryOf(event);
    const category = this.#categories[name].set(event.id, event);
    if (name === 'open') this.#openIds.set(subjectOf(event), event.id);
    // A master adds up what its category of open events can't hold. Only merged histories can have many more.
    if (category.size > MAX_EVENTS[name] * (name === 'open' ? 2 : 1)) this.#drop(category.values().next().value!);
  }

  #drop(event: RecordedEvent): void {
    for (const category of Object.values(this.#categories)) category.delete(event.id);
    if (this.#openIds.get(subjectOf(event)) === event.id) this.#openIds.delete(subjectOf(event));
  }

  protected override document(): PrettyDocument {
    const table = new Map(this.all().map((event) => [event.id, event]));
    return { table: PrettyTable.of(table, (event) => event as unknown as PrettyBean) };
  }

  protected override decode(json: JsonObject): void {
    const events = [...readTable(json, 'table', (found) => found)].flatMap(([id, entry]) => eventIn(id, entry) ?? []);
    for (const event of events.sort((a, b) => (a.lastMs ?? a.atMs) - (b.lastMs ?? b.atMs))) this.#shelve(event);
  }
}

type Subject = Pick<NewEvent, 'group' | 'kind' | 'topic'>;

function subjectOf({ group = '', kind, topic = '' }: Subject): string {
  return `${kind} ${topic} ${group}`;
}

function categoryOf(event: RecordedEvent): Category {
  const { closed, kind } = event;
  if (isLoss(event) || kind === 'silenced') return closed === undefined ? 'open' : 'outcomes';
  if (kind === 'change') return 'changes';
  if (kind === 'jumped' || kind === 'subscribed') return 'clients';
  return kind === 'finding-began' || kind === 'finding-ended' ? 'states' : 'outcomes';
}

/** Returns undefined for an entry that is no event. A kind that only a newer version knows is kept. */
function eventIn(id: string, entry: JsonObject): RecordedEvent | undefined {
  const { atMs, kind, text, version, ranges = [], msgIds = [], resumedIds = [] } = entry;
  const isValid =
    typeof atMs === 'number' &&
    typeof version === 'number' &&
    [kind, text].every((one) => typeof one === 'string') &&
    [ranges, msgIds, resumedIds].every((list) => Array.isArray(list) && !list.includes(null));
  return isValid ? ({ ...entry, id } as unknown as RecordedEvent) : undefined;
}

function shortIds(ids: readonly string[]): string[] {
  return ids.slice(0, MAX_IDS).map((id) => id.slice(0, MAX_NAME_CHARS));
}

/** Joins the ranges that touch each other, and keeps the first few. */
function joinRanges(ranges: readonly OffsetRange[]): OffsetRange[] {
  const joined: OffsetRange[] = [];
  for (const { queueId, from, to } of ranges.toSorted((a, b) => a.queueId - b.queueId || a.from - b.from)) {
    const last = joined.at(-1);
    if (last?.queueId === queueId && from <= last.to) {
      joined[joined.length - 1] = { ...last, to: Math.max(to, last.to) };
    } else if (joined.push({ queueId, from, to }) > MAX_RANGES) {
      return joined.slice(0, MAX_RANGES);
    }
  }
  return joined;
}
