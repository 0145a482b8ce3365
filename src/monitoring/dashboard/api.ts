// These types describe the JSON that server and page exchange. Times are ms since 1970. Unknown or hidden values are
// left out. "This broker" is the one in the dashboard's process. A dashboard that runs by itself for a whole cluster
// has no such broker.

import type {
  CancelledMessage,
  ClusterQuota,
  Expectations,
  JobChange,
  ListedJobs,
  MessageFate,
  MessageTrace,
  MovedMessage,
} from '../../protocol/index.ts';

export type {
  ClusterQuota,
  Expectations,
  FateEvent,
  GroupFate,
  JobAction,
  JobChange,
  JobCounts,
  ListedJob,
  ListedJobs,
  MessageFate,
  MessageTrace,
  QuotaLimit,
} from '../../protocol/index.ts';

type Maybe<T> = T | undefined;

/** The answers to GET /api/NAME, by name. */
export interface Reads {
  session: Session;
  overview: Overview;
  cluster: ClusterPage;
  topics: Listing<TopicRow>;
  topic: TopicDetail;
  groups: Listing<GroupRow>;
  group: GroupDetail;
  jobs: JobPage;
  messages: MessageList;
  search: TextSearch;
  message: MessageDetail;
  body: { base64: string };
  waiting: WaitingPage;
  deadLetters: DeadLetterList;
  quotas: QuotaList;
  events: Listing<EventRow>;
}

/** The answers to POST /api/NAME, by name. */
export interface Writes {
  login: { token: string };
  logout: object;
  send: Sent;
  resend: Sent;
  move: MovedMessage;
  cancel: CancelledMessage;
  reset: Reset;
  changeJobs: JobChange & Previewed;
  setQuota: Saved;
  setOrder: Saved;
}

/** A request that applies a preview passes its `expected` on. It gets the status 412 if the preview no longer holds. */
export interface Previewed {
  expected?: Expectations;
}

export interface Saved {
  /** It is false if all was as asked already. */
  isChanged: boolean;
  risks: string[];
}

/**
 * A request that accepts `application/x-ndjson` may get such lines while it runs. The status is 200 then, and the last line
 * is the answer or `{ error, status }`. An empty `progress` only shows that the work goes on.
 */
export interface ProgressLine {
  progress: { changed?: number; search?: TextSearch };
}

export interface Session {
  /** Whether people log in as users of the broker's ACL. Otherwise there is one password. */
  acl: boolean;
  user?: Maybe<string>;
  /**
   * Absent while the user may read nothing. If the dashboard's process has no broker, it names the cluster and its
   * name servers.
   */
  broker?: Maybe<{ name: string; cluster: string; address: string }>;
}

export type Mark = 'wrote' | 'committed' | 'flushed' | 'confirmed' | 'dispatched' | 'minimum';

/** Something that `gantry doctor` would report. */
export interface Problem {
  id: string;
  severity: 'error' | 'warning' | 'note';
  text: string;
  advice: string;
  /** The path of its runbook within the package, with an anchor. */
  runbook: string;
  watermark?: string;
  /** The server or group of servers that it is about, unless that is this broker. */
  place?: string;
  figures: Record<string, Maybe<string | number>>;
}

/** A time, and the rates per second since the previous sample. */
export type Sample = [time: number, messagesIn: number, messagesOut: number, bytesIn: number];

/** A group of brokers whose part is missing in an answer. */
export interface Missing {
  broker: string;
  reason: string;
}

/** An answer that is put together from all brokers. */
export interface Joined {
  missing?: Maybe<Missing[]>;
}

/** One broker of a group. */
export interface Copy {
  address: string;
  /** The id that the controller has given it, or else its brokerId. */
  id?: Maybe<number>;
  /**
   * A `replaced` broker believes that it is the master, but another one is. The role of a silent broker is `unknown`.
   */
  role: 'master' | 'slave' | 'replaced' | 'unknown';
  /** Whether the controller may elect it. Absent without a controller. */
  inSync?: Maybe<boolean>;
  /** Whether a slave is connected to its master. */
  following?: Maybe<boolean>;
  logEnd?: Maybe<number>;
  /** The bytes by which its log is shorter than its master's. */
  behindBytes?: Maybe<number>;
  diskUsed?: Maybe<number>;
  /** False for a Java broker. */
  gantry?: Maybe<boolean>;
  /** Why it does not answer. */
  error?: Maybe<string>;
}

/** The brokers of one brokerName. */
export interface BrokerGroup {
  name: string;
  cluster: string;
  /** The number of the last election. Absent without a controller. */
  epoch?: Maybe<number>;
  copies: Copy[];
}

export interface ClusterMap {
  groups: BrokerGroup[];
  controllers: Array<{ address: string; leader: boolean; error?: Maybe<string> }>;
  nameServers: Array<{ address: string; error?: Maybe<string> }>;
}

export interface ClusterPage extends ClusterMap, Joined {
  now: number;
  problems: Problem[];
  /** When the problems were found. Absent until that has happened once. */
  examinedAt?: Maybe<number>;
}

/** The state of a log's copy in a bucket. */
export interface BucketView {
  url: string;
  state: 'standby' | 'starting' | 'uploading' | 'failing' | 'refused';
  problem?: Maybe<string>;
  /** The bucket has the log up to this offset. */
  end: number;
  /** The bytes of the log and of the cold tier together. */
  bytes: number;
  behindBytes: number;
  behindMs: number;
  /** Requests and failures are counted since the broker's start. */
  requests: number;
  failures: number;
}

/** The log of one broker. */
export interface LogView {
  now: number;
  startedAt: number;
  role: string;
  flush: string;
  marks: Record<Mark, number>;
  fileBytes: number;
  keptHours: number;
  /** Absent without a backup. */
  bucket?: Maybe<BucketView>;
  /** The used fraction of the disk, from 0 to 1. */
  diskUsed?: Maybe<number>;
  problems: Problem[];
}

export interface Overview extends LogView, Joined {
  /** The broker whose log this is. The query parameter `member` chooses another broker by its address. */
  drawn: { name: string; address: string };
  /** Absent for a broker that is alone. */
  cluster?: Maybe<ClusterMap>;
  samples: Sample[];
  lag: number;
  topics: TopicRow[];
  groups: GroupRow[];
}

export interface Listing<Row> extends Joined {
  rows: Row[];
  total: number;
  page: number;
  pages: number;
}

export interface TopicRow {
  name: string;
  system: boolean;
  type: string;
  queues: number;
  messages: number;
  /** Messages per second, over the last minute. */
  rate: number;
  /** The size of the messages in the brokers' logs. Only a request with `withBytes` or `sort=bytes` gets it. */
  bytes?: Maybe<number>;
}

export interface TopicDetail
  extends Listing<{ broker?: Maybe<string>; queue: number; min: number; max: number; lastAt?: Maybe<number> }> {
  now: number;
  topic: TopicRow;
  /** The number of messages that were ever stored. */
  stored: number;
  groups: Array<{ name: string; lag: number; isEstimate?: Maybe<boolean> }>;
}

export interface GroupRow {
  name: string;
  system: boolean;
  clients: number;
  disabled: boolean;
  state: 'stuck' | 'failing' | 'falling-behind' | 'suspended' | 'unknown' | 'keeping-up' | 'offline';
  silenced: boolean;
  lag: number;
  isEstimate?: Maybe<boolean>;
  /** The failed messages that wait for their next attempt. Those of a group that pulls are not part of `lag`. */
  retrying: number;
  /** Whether the statistics may lack jobs that run or wait for a retry. */
  uncounted?: Maybe<boolean>;
  /** The age of the oldest message that is not finished. Absent if there is none, or if it is unknown. */
  ageMs?: Maybe<number>;
  /** The lag in each of the last 15 minutes. Absent if there was none. */
  lagByMinute?: Maybe<readonly number[]>;
  deadLetters: number;
  /** The dead letters that were not replayed. */
  deadLettersWaiting: number;
  /** Whether at least ten of those have come in the last ten minutes. */
  manyNewDeadLetters?: Maybe<boolean>;
}

/** An entry of a broker's history. */
export interface EventRow {
  id: string;
  time: number;
  kind: string;
  address: string;
  /** All that has happened, in English. The next four fields are its parts, for other languages. */
  text: string;
  cause: string;
  finding?: Maybe<string>;
  ranges?: Maybe<ReadonlyArray<{ queueId: number; from: number; to: number }>>;
  msgIds?: Maybe<readonly string[]>;
  topic?: Maybe<string>;
  group?: Maybe<string>;
  count?: Maybe<number>;
  by?: Maybe<string>;
  /** Absent unless the event is a loss. */
  loss?: Maybe<'open' | 'acknowledged'>;
}

export interface GroupQueue {
  /** Absent for a queue of this broker. */
  broker?: Maybe<string>;
  topic: string;
  queue: number;
  offset: number;
  max: number;
  lag: number;
  isEstimate?: Maybe<boolean>;
  /** The topic whose popped messages come back through this queue. */
  retryOf?: Maybe<string>;
  /** The number of messages that are delivered, but not finished. */
  inFlight: number;
  blockedKeys?: Maybe<
    ReadonlyArray<{ key: string; offset: number; failures: number; waiting: number; lastError?: Maybe<string> }>
  >;
  /** The oldest popped messages that run, since `atMs`, or that wait for their retry until then. */
  jobs?: Maybe<
    ReadonlyArray<{
      /** Absent for a retry that has yet to reach the queue. */
      offset: Maybe<number>;
      messages: number;
      msgId: Maybe<string>;
      key: Maybe<string>;
      attempt: Maybe<number>;
      isRunning: boolean;
      atMs: number;
      consumer: Maybe<string>;
      lastError: Maybe<string>;
    }>
  >;
  /** The age of the message at `offset`. */
  ageMs?: Maybe<number>;
}

export interface GroupDetail extends Listing<GroupQueue> {
  order?: Maybe<'key' | 'queue' | 'none'>;
  now: number;
  group: GroupRow;
  topics: string[];
  /** The messages that consumers have, and the failed ones that wait for their next attempt. */
  running: number;
  retrying: number;
  /** The retries among the running ones. */
  runningRetries: number;
  /** What `gantry doctor` says about the group. */
  problems: Problem[];
  /** `library` names Gantry's own client with its version. The `language` of that client is JAVA. */
  clients: Array<{ id: string; address: string; language: string; library?: Maybe<string> }>;
}

/** It has a list, or the reason why the brokers can give none. If only some topics are hidden, it has both. */
export interface JobPage extends Joined {
  list?: ListedJobs;
  unlisted?: 'pulls' | 'unsupported' | 'uncounted' | 'hidden-topics';
  /** Names a right that the user lacks, if all topics of the group are hidden. */
  refusal?: string;
}

/** Where a message is stored. `broker` is absent for this broker. */
export type Place = { broker?: Maybe<string>; topic: string; queue: number; offset: number };

export interface MessageRow {
  place: Place;
  id: string;
  storedAt: number;
  bytes: number;
  tag: string;
  keys: string;
  /** The start of the body, if that is text. */
  preview?: Maybe<string>;
  /** A search has this for a message that is not in its topic. `place` is then in one of the broker's own topics. */
  fate?: Maybe<Pick<MessageFate, 'state' | 'topic'>>;
}

export interface MessageList extends Joined {
  rows: MessageRow[];
  /** The `cursor` of the next page. */
  next?: Maybe<string>;
  /** Whether the search ended early, so that there may be more messages with this key. */
  cut?: boolean;
  /** Whether a list without a topic covers only the busiest topics. */
  someTopics?: Maybe<boolean>;
}

/** `line` is the message as `gantry topics cat --json` prints it. */
export interface Match {
  row: MessageRow;
  line: string;
}

export interface TextSearch extends Joined {
  /** The oldest come first. Those that a line of progress has had are left out. */
  matches: Match[];
  read: number;
  total: number;
  /** It is false if the result has reached its limit. */
  isWhole: boolean;
}

export interface DeadLetterRow extends MessageRow {
  /** It selects this letter in `changeJobs`. */
  offsetId: string;
  /** The topic that it was sent to. */
  origin: string;
  error: string;
  /** The error with `#` for its ids and numbers, or `–` if none was recorded. */
  kind: string;
}

/** The rows are those that match the query's `kind` and `filter`. */
export interface DeadLetterList extends Listing<DeadLetterRow> {
  /** Of the `waiting` dead letters, which were not replayed or dropped, there was time to look at the oldest `read`. */
  waiting: number;
  read: number;
  kinds: Array<{ kind: string; count: number; lastAt: number }>;
  /** The brokers whose letters are listed. An action on the list passes them on. */
  brokers: string[];
}

export interface RecordField {
  name: string;
  start: number;
  length: number;
  value: string;
  /** The first bytes, in hexadecimal. */
  hex: string;
}

export interface MessageDetail extends MessageRow {
  offsetId: string;
  bornHost: string;
  retries: number;
  properties: Array<[string, string]>;
  body: { bytes: number; compressed: boolean; cut: boolean; text?: Maybe<string>; fault?: Maybe<string> };
  fields: RecordField[];
  /** `passed` is false while the group may still get the message. `trace` says more. */
  groups: Array<{ name: string; passed: boolean }>;
  /** It has this message only, or none if the message could not be looked up. */
  trace: MessageTrace;
  /** The topic for which the broker keeps the message, if `place` is in one of the broker's own topics. */
  heldFor?: Maybe<string>;
  deadLetter?: Maybe<{ group: string; topic?: Maybe<string> }>;
}

export interface WaitingMessage extends MessageRow {
  /** The topic that it was sent to. */
  target: string;
  /** For a delayed message this is when it is due, and for a half message when it was sent. */
  time: number;
  producerGroup: string;
  checks: number;
}

export interface WaitingList {
  count: number;
  rows: WaitingMessage[];
}

/** One page of the timed messages, by due time. */
export interface TimedList extends WaitingList {
  /** It is true only if no message of this page can be missing. */
  isWhole?: Maybe<boolean>;
  /** The `after` of the next page. */
  next?: Maybe<string>;
}

export interface Waiting extends Joined {
  now: number;
  delayed: WaitingList;
  timed: TimedList;
  half: WaitingList;
  /** Half messages that the broker no longer checks. */
  parked: WaitingList;
}

export interface WaitingPage extends Waiting {
  /**
   * The failed messages that wait for their next attempt, and the groups that have the most. Those that wait at a delay
   * level or in the timer are counted in `delayed` or `timed` too. The query `withoutRetries=true` leaves them out of
   * `timed`.
   */
  retries: { count: number; uncounted: boolean; groups: GroupRow[] };
}

export type QuotaList = Listing<ClusterQuota>;

export interface Sent {
  id: string;
  offsetId: string;
}

export interface Reset extends Previewed {
  /** A request that applies this preview must pass this `time`. */
  time: number;
  /** `broker` is absent for the queues of this broker. */
  moves: Array<{ broker?: string; queue: number; from?: Maybe<number>; to: number }>;
  skipped: number;
  repeated: number;
  isEstimate?: Maybe<boolean>;
  risks: readonly string[];
  /** The retries that the reset leaves in place. Absent if no broker tells of them, or if they were dropped. */
  retries?: Maybe<{
    count: number;
    /** The reset delivers the messages of this many again, and perhaps those of some more. */
    twice: number;
    perhapsTwice: number;
    /** It is false if there may be more. */
    isKnown: boolean;
    isPulled: boolean;
    /** Whether the request may have `dropRetries`. */
    isDroppable: boolean;
  }>;
  /** With `dropRetries`, the number of retries that were dropped or would be, and English sentences on those that stay. */
  dropped?: { count: number; remarks: string[] };
  /**
   * If the group broadcasts, `from` is the offset of its slowest member, and this says for each broker which members are
   * moved. `unmoved` has the client ids of those that are known not to hear of the reset.
   */
  broadcasts?: Array<{ broker: string; moved: 'connected' | 'first' | 'none'; unmoved: string[] }>;
}
