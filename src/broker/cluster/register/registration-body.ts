// Builds the body of a registration: RegisterBrokerBody in JSON or compressed, with the topics as RocketMQ writes
// them. With many topics, it is built in slices between other work. All name servers share the result until the topics
// change.

import { deflateSync } from 'node:zlib';
import { type Clock, crc32, crc32On, GantryError, TimeSlice } from '../../../common/index.ts';
import { toJson } from '../../../remoting/index.ts';
import { infoFields, type TopicQueueMappingDetail } from '../../state/statictopic/topic-queue-mapping.ts';
import { isReadable, isWriteable, type TopicConfig } from '../../state/topic/topic-config.ts';
import { topicFields } from '../../state/topic/topic-json.ts';

/** TopicConfigManager implements this. Its TopicConfig objects are never modified. */
export interface TopicTable {
  readonly dataVersion: { fields(): { counter: number; stateVersion: number; timestamp: number } };
  all(): Iterable<TopicConfig>;
  select(topic: string): TopicConfig | undefined;
}

/** TopicQueueMappingManager implements this for the static topics of a broker. */
export interface MappingTable {
  readonly dataVersion: { readonly counter: number };
  all(): Iterable<TopicQueueMappingDetail>;
  find(topic: string): TopicQueueMappingDetail | undefined;
}

/** The body and its checksum for REGISTER_BROKER. */
export interface RegistrationBody {
  readonly bytes: Uint8Array;
  readonly crc: number;
  readonly compressed: boolean;
  /** The version that the body holds, as JSON. */
  readonly dataVersion: string;
}

export interface WholeFormat {
  readonly compressed: boolean;
  /** The number of topics in one body. If it is undefined, one body holds all. */
  readonly partTopics: number | undefined;
}

/** A name server refuses a first registration that has only one topic. */
const MIN_PART_TOPICS = 2;
/**
 * A larger table is sent in parts of this many topics. A name server parses such a part, of about 1 MB, in one turn of
 * its event loop, and takes it even if the names are as long as they can be.
 */
export const PART_TOPICS = 5000;
/** A name server takes a frame, which has 16 MiB. */
const MAX_BODY_BYTES = 16 * 1024 * 1024 - 4096;
/** The topics of one step, which takes about 0.1 ms. */
const STEP_TOPICS = 100;
const SLICE_STEPS = 5;
const FILTER_SERVERS = '{"filterServerList":[],"topicConfigSerializeWrapper":{"dataVersion":';
// Unlike Gantry, RocketMQ sends a new mapping version with each registration. A constant makes equal tables give equal
// bytes.
const BEFORE_TOPICS = ',"mappingDataVersion":{"counter":0,"stateVersion":0,"timestamp":0},"topicConfigTable":{';
const AFTER_TOPICS = '},"topicQueueMappingDetailMap":{},"topicQueueMappingInfoMap":{';
const AFTER_MAPPINGS = '}}}';

export class RegistrationBodies {
  readonly #topics: TopicTable;
  readonly #permission: () => number;
  readonly #clock: Clock;
  readonly #mappings: MappingTable | undefined;
  #wholeKey = '';
  /** Holds the bodies for `#wholeKey` in each form that a name server has needed. */
  readonly #wholes = new Map<string, Promise<RegistrationBody[]>>();

  /** @param permission the broker's own permission bits (brokerPermission), which limit those of every topic */
  constructor(topics: TopicTable, permission: () => number, clock: Clock, mappings?: MappingTable) {
    this.#topics = topics;
    this.#mappings = mappings;
    this.#permission = permission;
    this.#clock = clock;
  }

  /** Whether the table has more topics than one part holds. */
  get isLarge(): boolean {
    let count = 0;
    for (const _ of this.#topics.all()) if (++count > PART_TOPICS) return true;
    return false;
  }

  dataVersion(): string {
    return toJson(this.#topics.dataVersion.fields());
  }

  /**
   * Returns the bodies that together hold all topics at the time of the call. They must be sent in this order.
   *
   * A name server updates the topics that it already knows only if a body's version differs from that of the previous
   * body. So if the name server doesn't have the current version yet (see `confirmed`), each part gets a different
   * version, and the last part gets the real one. Otherwise all parts have the real version, so that a permission that
   * an operator has wiped on the name server stays wiped.
   */
  whole(format: WholeFormat, confirmed?: string): Promise<RegistrationBody[]> {
    const version = this.dataVersion();
    const key = `${version}/${this.#permission()}/${this.#mappings?.dataVersion.counter}`;
    if (key !== this.#wholeKey) this.#wholes.clear();
    this.#wholeKey = key;
    const isNews = format.partTopics !== undefined && confirmed !== version;
    const variant = `${format.compressed}/${format.partTopics}/${isNews}`;
    const parts = this.#wholes.getOrInsertComputed(variant, () => this.#buildParts(format, isNews));
    // A large table is seldom sent whole, so its bodies are shared only while they are built.
    const forget = () => this.#wholes.get(variant) === parts && this.#wholes.delete(variant);
    if (this.isLarge && format.partTopics !== undefined) parts.then(forget, forget);
    return parts;
  }

  /** Returns a body with the current version and one part of the table. Each `round` has the next part. */
  part(round: number): Promise<RegistrationBody> {
    const all = [...this.#topics.all()];
    const from = (round % Math.ceil(all.length / PART_TOPICS)) * PART_TOPICS;
    return this.#buildSome(all.slice(from, from + PART_TOPICS), this.dataVersion());
  }

  /** Works like `some` for up to PART_TOPICS names, in slices. */
  many(names: readonly string[], confirmed?: string): Promise<RegistrationBody> {
    return this.#buildSome(
      names.flatMap((name) => this.#topics.select(name) ?? []),
      this.#versionAfter(confirmed),
    );
  }

  /**
   * A topic is announced only when it is saved, so an earlier body may have carried its version without it. A name server
   * ignores the changes in a body whose version it has already, and RocketMQ 4 even the new topics.
   */
  #versionAfter(confirmed: string | undefined): string {
    const fields = this.#topics.dataVersion.fields();
    return toJson(confirmed === this.dataVersion() ? { ...fields, timestamp: fields.timestamp - 1 } : fields);
  }

  #buildSome(topics: readonly TopicConfig[], dataVersion: string): Promise<RegistrationBody> {
    const mappings = topics.flatMap(({ topicName }) => this.#mappings?.find(topicName) ?? []);
    return this.#build(dataVersion, topics, mappings);
  }

  /**
   * Returns a body with only the named topics, and with a version other than `confirmed`. Topics that no longer exist are
   * left out.
   */
  some(names: Iterable<string>, confirmed?: string): RegistrationBody {
    const parts: string[] = [];
    const mappings: TopicQueueMappingDetail[] = [];
    for (const name of names) {
      const topic = this.#topics.select(name);
      if (topic === undefined) continue;
      parts.push(this.#entry(topic));
      const mapping = this.#mappings?.find(name);
      if (mapping !== undefined) mappings.push(mapping);
    }
    const dataVersion = this.#versionAfter(confirmed);
    const bytes = Buffer.from(before(dataVersion) + parts.join(',') + behind(mappings), 'utf8');
    return { bytes, crc: crc32(bytes), compressed: false, dataVersion };
  }

  async #buildParts({ compressed, partTopics }: WholeFormat, isNews: boolean): Promise<RegistrationBody[]> {
    const fields = this.#topics.dataVersion.fields();
    const all = [...this.#topics.all()];
    const allMappings = [...(this.#mappings?.all() ?? [])];
    const size = Math.max(MIN_PART_TOPICS, partTopics ?? all.length);
    const count = Math.max(1, Math.ceil(all.length / size));
    const parts: RegistrationBody[] = [];
    for (let i = 0; i < count; i++) {
      const version = toJson(isNews ? { ...fields, timestamp: fields.timestamp + count - 1 - i } : fields);
      const topics = all.slice(i * size, (i + 1) * size);
      // The mappings come first, so that no client sees a static topic as a plain one.
      const mappings = i === 0 ? allMappings : [];
      // The compressed form has no place for topicSysFlag.
      const canCompress = topics.every(({ topicSysFlag }) => topicSysFlag === 0);
      let body = compressed && canCompress ? undefined : await this.#build(version, topics, mappings);
      if (body === undefined || (body.bytes.length > MAX_BODY_BYTES && canCompress)) {
        body = await this.#buildCompressed(version, topics, mappings);
      }
      if (body.bytes.length > MAX_BODY_BYTES) {
        throw new GantryError(
          'BODY',
          `${topics.length} topics take ${body.bytes.length} bytes, which is more than a frame. They can be sent in parts to a name server without deleteTopicWithBrokerRegistration`,
        );
      }
      parts.push(body);
    }
    return parts;
  }

  /** namesrv/register-body.ts shows the layout. Attributes are left out, because no name server keeps them. */
  async #buildCompressed(
    dataVersion: string,
    topics: readonly TopicConfig[],
    mappings: readonly TopicQueueMappingDetail[],
  ): Promise<RegistrationBody> {
    const parts = [block(dataVersion), int32(topics.length)];
    const slice = new TimeSlice(this.#clock, SLICE_STEPS);
    for (let i = 0; i < topics.length; i += STEP_TOPICS) {
      parts.push(
        Buffer.concat(topics.slice(i, i + STEP_TOPICS).map((topic) => block(shortText(this.#limited(topic))))),
      );
      if (slice.step()) await slice.next();
    }
    const infos = mappings.map((detail) => block(toJson(infoFields(detail))));
    const bytes = deflateSync(Buffer.concat([...parts, block('[]'), int32(infos.length), ...infos]), { level: 1 });
    return { bytes, crc: crc32(bytes), compressed: true, dataVersion };
  }

  async #build(
    dataVersion: string,
    topics: readonly TopicConfig[],
    mappings: readonly TopicQueueMappingDetail[],
  ): Promise<RegistrationBody> {
    const parts: Buffer[] = [Buffer.from(before(dataVersion))];
    let crc = crc32On(0, parts[0]!);
    const add = (text: string): void => {
      const part = Buffer.from(text);
      crc = crc32On(crc, part);
      parts.push(part);
    };
    const slice = new TimeSlice(this.#clock, SLICE_STEPS);
    for (let i = 0; i < topics.length; i += STEP_TOPICS) {
      const entries = topics.slice(i, i + STEP_TOPICS).map((topic) => this.#entry(topic));
      add(`${i === 0 ? '' : ','}${entries.join(',')}`);
      if (slice.step()) await slice.next();
    }
    add(behind(mappings));
    return { bytes: Buffer.concat(parts), crc: crc & 0x7fffffff, compressed: false, dataVersion };
  }

  #entry(topic: TopicConfig): string {
    return `${JSON.stringify(topic.topicName)}:${toJson(topicFields(this.#limited(topic)))}`;
  }

  /** Removes permissions that the broker itself doesn't have. */
  #limited(topic: TopicConfig): TopicConfig {
    const permission = this.#permission();
    if (isReadable(permission) && isWriteable(permission)) return topic;
    return topic.with({ perm: topic.perm & permission });
  }
}

function before(dataVersion: string): string {
  return FILTER_SERVERS + dataVersion + BEFORE_TOPICS;
}

function behind(mappings: readonly TopicQueueMappingDetail[]): string {
  const infos = mappings.map((detail) => `${JSON.stringify(detail.topic)}:${toJson(infoFields(detail))}`).join(',');
  return AFTER_TOPICS + infos + AFTER_MAPPINGS;
}

function shortText({ topicName, readQueueNums, writeQueueNums, perm, topicFilterType }: TopicConfig): string {
  return `${topicName} ${readQueueNums} ${writeQueueNums} ${perm} ${topicFilterType} {}`;
}

function int32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeInt32BE(value);
  return bytes;
}

function block(text: string): Buffer {
  return Buffer.concat([int32(Buffer.byteLength(text)), Buffer.from(text)]);
}
