// The settings that the broker's own code reads. Their types, defaults and explanations come from the tables in
// src/common/config. Some, such as those of the timer, are in the store's table, because RocketMQ has them there.

import { BROKER_SETTINGS, type ConfigOf, defaultsOf, STORE_SETTINGS } from '../../common/config/index.ts';

/** The settings of the broker, by RocketMQ's names. conf/broker.conf explains each of them. */
export interface BrokerConfig
  extends Omit<ConfigOf<typeof BROKER_SETTINGS, 'broker'>, 'gantrySendDeduplicationKey'>,
    ConfigOf<typeof STORE_SETTINGS, 'broker', 'store'> {
  brokerName: string;
  /** The address that clients are told to connect to. */
  brokerIP1: string;
  /** The value is UNIQ_KEY or KEYS. The type is wider than the table's, because callers may pass any string. */
  gantrySendDeduplicationKey: string;
}

/** Returns the defaults. The name and the address are placeholders, which a start replaces. */
export function defaultBrokerConfig(): BrokerConfig {
  return {
    ...defaultsOf(BROKER_SETTINGS, 'broker'),
    ...defaultsOf(STORE_SETTINGS, 'broker', 'store'),
    brokerName: 'broker-a',
    brokerIP1: '127.0.0.1',
  };
}
