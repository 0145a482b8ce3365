// Describes a member, and the messages between it and its supervisor. They travel over the channel that Node opens
// between a parent and its child, so passwords in settings never appear in a command line.

import type { Override } from '../../common/config/index.ts';
import type { Family, Labels } from '../../monitoring/metrics/index.ts';
import type { BrokerFacts, MemberLine } from '../banner.ts';
import type { LogLevel } from '../log/pino-logger.ts';
import type { StopState } from '../stop-watch.ts';

/** A broker that runs in a process of its own. */
export interface MemberSpec {
  /** No two members have the same name. It is put before each line that the member logs. */
  readonly name: string;
  readonly configFile?: string | undefined;
  /** These take precedence over the file. Of two with the same key, the later one wins. */
  readonly overrides: readonly Override[];
}

/** What is the same for all members of a supervisor. */
export interface MemberResources {
  readonly logLevel: LogLevel;
  /**
   * The name server of the supervisor's process, under `gantry start`. The members then also share one configuration
   * file, and the supervisor's ports for metrics and health checks.
   */
  readonly ownNamesrvAddr?: string | undefined;
  /** The part of the machine's memory that each member may count on, if it is not all of it. */
  readonly memoryBytes?: number | undefined;
}

/** What a member reports once it serves. */
export interface MemberFacts extends MemberLine {
  readonly broker?: BrokerFacts;
  /** The ports that the system has chosen. A restart uses them again, because clients already know them. */
  readonly chosenPorts: readonly Override[];
}

export interface MemberMetrics {
  readonly labels: Labels;
  readonly families: readonly Family[];
}

export type ToMember =
  | { readonly type: 'start'; readonly spec: MemberSpec; readonly resources: MemberResources }
  | { readonly type: 'collect' }
  | { readonly type: 'ping' }
  | { readonly type: 'stop' };

export interface LogLine {
  readonly level: LogLevel;
  readonly text: string;
  readonly fields?: object | undefined;
}

export type FromMember =
  | { readonly type: 'listening' }
  | { readonly type: 'pong'; readonly hasFailed: boolean; readonly leads: boolean }
  | ({ readonly type: 'log' } & LogLine)
  | { readonly type: 'ready'; readonly facts: MemberFacts }
  | { readonly type: 'failed'; readonly reason: string }
  | { readonly type: 'metrics'; readonly metrics: MemberMetrics | undefined }
  | { readonly type: 'stopping'; readonly state: StopState };
