// What the parts of a handover tell each other and the command line (docs/formats/replica-requests.md).

import type { Elector, Replica } from '../role/elector.ts';

export interface Candidate extends Replica {
  /** Why it can't take over now. */
  readonly obstacle: string | undefined;
}

export interface HandoverPlan {
  readonly candidates: readonly Candidate[];
  readonly successor: Candidate | undefined;
  /** Why there can be no handover now. */
  readonly obstacle: string | undefined;
  /** Whether the obstacle may go away by itself, as when a replica is catching up. */
  readonly mayPass: boolean;
  readonly warnings: readonly string[];
}

export type HandoverPhase = 'preparing' | 'holding' | 'electing' | 'done' | 'failed';

export interface HandoverAttempt {
  phase: HandoverPhase;
  readonly successor: string;
  /** For how long requests were held. */
  pauseMs?: number;
  heldRequests?: number;
  error?: string;
}

export interface Forwarding {
  readonly to: string;
  /** For how long this broker has been forwarding. */
  readonly forMs: number;
  readonly requests: number;
  readonly lastSend: { readonly agoMs: number; readonly from: string } | undefined;
}

export interface HandoverState {
  readonly brokerName: string;
  readonly address: string;
  readonly electedBy: Elector['kind'] | 'settings';
  readonly isMaster: boolean;
  /** Whether this slave copies the log and the tables of a master. */
  readonly isFollowing: boolean;
  /** A broker that is about to stop is no successor. */
  readonly isStopping?: boolean;
  /** An older Gantry doesn't, nor does a broker without kvStore. */
  readonly copiesPopRows?: boolean;
  /** The longest time that a write or sync has taken lately, and the end of the synced log. A faulty disk has none. */
  readonly disk?: { readonly peakMs: number; readonly flushed: number } | undefined;
  /** The last handover that this broker has begun since its start. */
  readonly attempt: HandoverAttempt | undefined;
  readonly forwarding: Forwarding | undefined;
  /** Only a master has a plan, and only if it was asked for. */
  readonly plan?: HandoverPlan;
  /** Why the group would take no sends without this broker. It is worked out only if it was asked for. */
  readonly neededBecause?: string | undefined;
}
