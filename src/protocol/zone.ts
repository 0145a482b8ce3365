// A broker tells the name servers its zone. A client in zone mode tells them its own, and gets routes with only the
// brokers of that zone. RocketMQ adds these fields in DynamicalExtFieldRPCHook.

/** The header field with the name of the sender's zone. */
export const ZONE_NAME = '__ZONE_NAME';
/** The header field that is `true` if a route is to be limited to that zone. */
export const ZONE_MODE = '__ZONE_MODE';

export interface Zone {
  readonly zone: string | undefined;
  readonly zoneMode: boolean;
}

/**
 * Reads ROCKETMQ_ZONE and ROCKETMQ_ZONE_MODE. As in RocketMQ, a blank name means no zone, and the case of `true` is
 * ignored.
 */
export function zoneIn(environment: Readonly<Record<string, string | undefined>>): Zone {
  const { ROCKETMQ_ZONE: zone, ROCKETMQ_ZONE_MODE: mode } = environment;
  return { zone: zone?.trim() ? zone : undefined, zoneMode: mode?.toLowerCase() === 'true' };
}
