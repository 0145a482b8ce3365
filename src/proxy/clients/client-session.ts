// Holds the state of one client, kept by client id. A connection can carry several clients, and a client can have
// several connections. It may also keep working for minutes without a telemetry stream.
//
// A gRPC push consumer uses `ChangeInvisibleDuration` to report a failed message. Go's consumer also uses it to ask for
// more time. A consumer repeats the call after an error or a timeout. So the session remembers its last 1,024 failures,
// and answers a repeated call as it answered the first, without creating a second retry.
//
// The proxy refuses a receipt handle that has expired. But the C# client keeps its first handle after it has asked for
// more time. So the session also remembers the new handles of the last 1,024 such messages, and uses them once the
// first has expired.

import type { Clock } from '../../common/index.ts';
import type { BrokerLink, Brokers, ConsumerMembership, MemberSubscription, Membership } from '../brokers/brokers.ts';
import type { Settings, TelemetryCommand } from '../protocol/types.ts';
import type { CallerFacts } from '../transport/caller.ts';
import type { GrpcCall } from '../transport/grpc-call.ts';
import { type AskedClient, BrokerQuestions } from './broker-questions.ts';

/** After this much silence, a client's messages are no longer renewed. */
const SILENT_MS = 30_000;

export class ClientSession implements AskedClient {
  readonly clientId: string;
  readonly username: string | undefined;
  readonly remoteAddress: string;
  readonly language: string;
  readonly link: BrokerLink;
  readonly questions: BrokerQuestions;
  /** The client's latest settings, or undefined if it has sent none since the proxy started. */
  settings: Settings | undefined;
  /** Sends a command to the client, as long as the client has a telemetry stream. */
  command: ((command: TelemetryCommand) => void) | undefined;
  /** Ends the client's stream for commands. */
  endStream: () => void = () => {};
  /** Set once the client has subscribed to lite topics. */
  lite: { group: string; topic: string } | undefined;
  lastCall: GrpcCall | undefined;
  /** The consumer's latest registration. */
  consumer: ConsumerMembership | undefined;
  /** The group for which it has last received as a push consumer. A receive says so even if no settings have come. */
  pushGroup: string | undefined;
  /** The filters of its receives by topic, where they are newer than its settings. */
  readonly received: Map<string, MemberSubscription> = new Map();
  /** Whether its group is or was ordered by key. It then handles a batch in parallel, whatever the group becomes. */
  isOrderedByKey = false;
  /** The brokers whose last answer has confirmed that a batch has no two messages that must follow each other. */
  readonly orderingBrokers: Set<string> = new Set();
  readonly #clock: Clock;
  #heardAt: number;

  constructor(clientId: string, caller: CallerFacts, brokers: Brokers, clock: Clock, answerMs: number) {
    this.clientId = clientId;
    this.username = caller.username;
    this.remoteAddress = caller.remoteAddress;
    this.language = caller.language;
    this.#clock = clock;
    this.#heardAt = clock.monotonic();
    this.questions = new BrokerQuestions(this, clock, answerMs);
    this.link = brokers.connect({
      clientId,
      username: caller.username,
      remoteAddress: caller.remoteAddress,
      localAddress: caller.localAddress,
      language: caller.language,
      asked: (code, ext, message) => this.questions.ask(code, ext, message),
      dropped: () => this.lastCall?.disconnect(),
    });
  }

  isPushConsumerOf(group: string): boolean {
    return this.pushGroup === group || (this.consumer?.group === group && this.consumer.isPush);
  }

  /** Records activity from the client. */
  heard(): void {
    this.#heardAt = this.#clock.monotonic();
  }

  get silentMs(): number {
    return this.#clock.monotonic() - this.#heardAt;
  }

  /** Whether the client has no telemetry stream, and the connection of its last call has closed. */
  get isCutOff(): boolean {
    return this.command === undefined && this.lastCall?.isConnected === false;
  }

  get isSilent(): boolean {
    return this.isCutOff || this.silentMs >= SILENT_MS;
  }

  /** Tells the brokers which groups the client belongs to. */
  register(membership: Membership, settings: Settings | undefined = this.settings): Promise<void> {
    this.consumer = membership.consumer;
    return this.link.register({ ...membership, properties: settings?.clientProperties });
  }

  close(): void {
    this.link.close();
  }
}
