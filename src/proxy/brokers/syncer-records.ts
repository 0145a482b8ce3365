// Writes and reads the messages by which proxies tell each other about their consumers. Each is a JSON object about one
// client in one group. RocketMQ calls this HeartbeatSyncerData.

import { GantryError } from '../../common/index.ts';
import type { ConsumerData } from '../../protocol/heartbeat/index.ts';
import { parseJson } from '../../remoting/index.ts';
import { ClientType, FilterType } from '../protocol/codes.ts';
import type { ConsumerMembership } from './brokers.ts';

/** The id of a Gantry proxy begins with this. A Java proxy's id begins with its address. */
export const OWN_KIND = 'gantry%';

/** Describes the connection of a client to this proxy. */
export interface SyncedPeer {
  readonly protocol: 'GRPC_V2' | 'REMOTING';
  readonly remoteAddress: string;
  readonly localAddress: string;
  readonly language: string;
  readonly version: number;
}

/** Holds what this proxy needs to know of a member behind another proxy. */
export interface SyncedMember {
  readonly isJoining: boolean;
  readonly proxyId: string;
  readonly group: string;
  readonly clientId: string;
  /** Identifies the connection, since one client may have several. */
  readonly channelKey: string;
}

/** Returns the message that announces a client as a member of a group. `settings` is given for gRPC clients. */
export function joinRecord(
  proxyId: string,
  peer: SyncedPeer,
  clientId: string,
  { behaviour, groupName, subscriptions: subscriptionDataSet }: ConsumerData,
  settings: string | undefined,
): object {
  const common = commonFields(proxyId, peer, clientId, groupName, settings ?? JSON.stringify(subscriptionDataSet));
  return { heartbeatType: 'REGISTER', ...common, ...behaviour, subscriptionDataSet };
}

export function leaveRecord(proxyId: string, peer: SyncedPeer, clientId: string, group: string): object {
  return { heartbeatType: 'UNREGISTER', ...commonFields(proxyId, peer, clientId, group, undefined) };
}

function commonFields(
  localProxyId: string,
  { language, localAddress, protocol, remoteAddress, version }: SyncedPeer,
  clientId: string,
  group: string,
  extendAttribute: string | undefined,
): object {
  const remoteProxyIp = localAddress.slice(0, localAddress.lastIndexOf(':'));
  const channelData = JSON.stringify({ remoteProxyIp, remoteAddress, localAddress, type: protocol, extendAttribute });
  return { clientId, language, version, group, localProxyId, channelData };
}

/**
 * Returns the settings of a gRPC consumer in the JSON form of protobuf. A Java proxy will not serve a client's
 * ReceiveMessage calls unless it has that client's settings. For any setting that is left out here, it uses the group's
 * value.
 */
export function settingsJson({ group, isLite, isPush, subscriptions = [] }: ConsumerMembership): string {
  const push = isLite ? ClientType.LITE_PUSH_CONSUMER : ClientType.PUSH_CONSUMER;
  const simple = isLite ? ClientType.LITE_SIMPLE_CONSUMER : ClientType.SIMPLE_CONSUMER;
  return JSON.stringify({
    clientType: isPush ? push : simple,
    subscription: {
      group: { name: group },
      subscriptions: subscriptions.map(({ expression, isSql, topic }) => ({
        topic: { name: topic },
        expression: { type: isSql ? FilterType.SQL : FilterType.TAG, expression },
      })),
    },
  });
}

/** @throws GantryError if the body is no such message */
export function readRecord(body: Uint8Array): SyncedMember {
  const record = parseJson(body);
  const channel = parseJson(Buffer.from(textIn(record, 'channelData')));
  const proxyId = textIn(record, 'localProxyId');
  return {
    isJoining: textIn(record, 'heartbeatType') === 'REGISTER',
    proxyId,
    group: textIn(record, 'group'),
    clientId: textIn(record, 'clientId'),
    channelKey: `${proxyId} ${textIn(channel, 'remoteAddress')} ${textIn(record, 'clientId')}`,
  };
}

function textIn(json: unknown, name: string): string {
  const value = (json as Record<string, unknown> | null)?.[name];
  if (typeof value !== 'string') throw new GantryError('MESSAGE', `it has no field ${name}`);
  return value;
}
