// Connects the registration to the broker's settings, tables and list of name servers. Settings that may change while
// the broker runs are passed as getters, so each request reads them again.
//
// When `namesrvAddr` is changed, the broker registers with the new name servers at once. It then closes its connections
// to the removed name servers, which makes them forget the broker.
//
// Under `gantry start`, the broker looks for other brokers at the configured name servers, and asks its own name server
// only if none of those answers.

import type { NameServerList } from '../../../remoting/discovery/index.ts';
import { addressText, type RemotingClient } from '../../../remoting/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { NameServerRegistration } from './name-server-registration.ts';
import { Seniority } from './seniority.ts';

export function createRegistration(
  context: BrokerContext,
  client: RemotingClient,
  list: NameServerList,
  { ownNamesrvAddr, zone }: { ownNamesrvAddr?: string | undefined; zone?: string | undefined },
  haAddress: () => string | undefined,
): NameServerRegistration {
  const { config, logger, mappings, peerClock, topics } = context;
  // To find other brokers, the broker asks the name servers in this order and trusts the first answer. The name server
  // of its own process comes last, because the other brokers may not register there.
  const nameServers = (): string => [...list.addresses, ownNamesrvAddr ?? ''].join(';');
  const { enableControllerMode, enableDLegerCommitLog } = context.store.config;
  const electors = enableControllerMode || enableDLegerCommitLog ? () => context.role.electors : undefined;
  const registration = new NameServerRegistration(
    {
      identity: {
        clusterName: config.brokerClusterName,
        brokerName: config.brokerName,
        get brokerAddr() {
          return context.brokerAddress;
        },
        get brokerId() {
          return config.brokerId;
        },
        get haServerAddr() {
          return haAddress() ?? addressText(config.brokerIP1, config.listenPort + 1);
        },
        get heartbeatTimeoutMillis() {
          return config.enableSlaveActingMaster ? config.brokerNotActiveTimeoutMillis : undefined;
        },
        zone,
        seniority: new Seniority(peerClock, context.random, electors),
      },
      topics,
      mappings,
      nameServers: nameServers(),
      permission: () => context.drain.permission,
      periodMs: config.registerNameServerPeriod,
      quietMs: config.disappearTimeAfterStart,
      get requestTimeoutMs() {
        return config.registerBrokerTimeoutMills;
      },
      get forceRegister() {
        return config.forceRegister;
      },
      get singleTopicRegister() {
        return config.enableSingleTopicRegister;
      },
      get compressed() {
        return config.compressedRegister;
      },
      get partTopics() {
        return config.enableSplitRegistration ? config.splitRegistrationSize : undefined;
      },
      lease: {
        get ms() {
          return config.brokerNotActiveTimeoutMillis;
        },
        everyMs: config.brokerHeartbeatInterval,
        hasMaster: () => context.role.hasMaster,
      },
      onFailure: () => list.doubt(),
      onOrderTopics: (orderTopics) => topics.updateOrderTopics(orderTopics),
    },
    { clock: peerClock, logger, random: context.random, connect: (address) => client.connect(address) },
  );
  list.onChange(() => void registration.setNameServers(nameServers()));
  return registration;
}
