// Services declare what they use. These are the sets that many of them have in common.

import type { Clock, Logger } from '../../common/index.ts';
import type { MessageStore } from '../../store/index.ts';
import type { BrokerConfig } from '../base/broker-config.ts';
import type { ConsumerOffsetManager } from './offset/consumer-offset-manager.ts';
import type { SubscriptionGroupManager } from './subscription/subscription-group-manager.ts';
import type { TopicConfigManager } from './topic/topic-config-manager.ts';

/** For a service that stores messages of its own. */
export interface PutDependencies {
  readonly config: BrokerConfig;
  readonly store: MessageStore;
  /** The broker's address, as records store it. */
  readonly storeHost: Uint8Array;
}

/** For a service that works with other members of the broker's group. */
export interface PeerDependencies {
  readonly peerClock: Clock;
  readonly logger: Logger;
  readonly store: MessageStore;
}

/** For a service that follows how groups consume topics. */
export interface ConsumptionTables {
  readonly topics: TopicConfigManager;
  readonly groups: SubscriptionGroupManager;
  readonly offsets: ConsumerOffsetManager;
}
