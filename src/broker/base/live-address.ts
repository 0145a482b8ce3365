// A container learns its mapped port only after its start. So, as in RocketMQ, a request can change the address that a
// broker advertises. The port that it listens on, and the address in its records, stay until the next start.

import { isIP } from 'node:net';
import type { SettingValue } from '../../common/config/index.ts';
import { hostField, hostText } from '../../message/index.ts';
import type { BrokerConfig } from './broker-config.ts';

export const ADDRESS_SETTINGS: readonly string[] = ['brokerIP1', 'listenPort'];

/** Whether this is a setting of the address, with a value that clients could connect to. */
export function canAdvertise(key: string, value: SettingValue): boolean {
  if (key === 'listenPort') return value !== 0;
  const host = String(value ?? '');
  return key === 'brokerIP1' && (isIP(host) !== 0 || /^[\w.-]+$/.test(host)) && !/^[0.:]+$/.test(host);
}

/** As at a start, localhost is not advertised, because some clients would take it for ::1. */
export function changedAddress({ brokerIP1, listenPort }: BrokerConfig): string {
  const host = brokerIP1.toLowerCase() === 'localhost' ? '127.0.0.1' : brokerIP1;
  return isIP(host) === 0 ? `${host}:${listenPort}` : hostText(hostField(host, listenPort));
}
