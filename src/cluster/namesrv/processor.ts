// Answers the requests to a name server, with Java's codes and remarks.
// RocketMQ does this in DefaultRequestProcessor and ClientRequestProcessor. There are two differences:
//
// Unlike RocketMQ, we put quotes around all JSON keys, which every client can read. RocketMQ leaves numeric keys
// unquoted for clients before V4_9_4 and in a few other answers.
//
// Unlike RocketMQ, we answer a request that lacks its broker or topic with SYSTEM_ERROR and the name of the missing
// field. RocketMQ answers some such requests with success, although nothing was done.

import { type BaseDependencies, crc32 } from '../../common/index.ts';
import { ORDER_TOPIC_CONFIG, ZONE_MODE, ZONE_NAME } from '../../protocol/index.ts';
import {
  type Channel,
  type ExtFields,
  expiryFields,
  type Request,
  RequestCode,
  ResponseCode,
  refuseBody,
  requestName,
  requestRow,
  type Tls,
  toJsonBytes,
} from '../../remoting/index.ts';
import type { MinBrokerChange } from './broker-group.ts';
import type { KvConfig } from './kv-config.ts';
import { LostBrokers } from './lost-brokers.ts';
import { MissingTopics } from './missing-topics.ts';
import type { NamesrvConfig, NamesrvSettings } from './namesrv-config.ts';
import { type Candidate, nameOf, Ownership } from './ownership.ts';
import { PASSED_ON, type ProductRoutes } from './product-routes.ts';
import { RegisterBodies, readDataVersion, readQueueDatas } from './register-body.ts';
import { sameDataVersion } from './route-data.ts';
import type { BrokerIdentity, ExpiredBroker, Registration, RouteInfo } from './route-info.ts';
import { filterByZone } from './zone-route.ts';

const FAQ_HINT = '\nSee https://rocketmq.apache.org/docs/bestPractice/06FAQ for further details.';
/** BODY_LIMIT applies to most requests. A registration may be larger, since it lists all topics (20,000 are 3 MiB). As in RocketMQ, it may fill a frame. */
const BODY_LIMIT = 1024 * 1024;
const REGISTER_BODY_LIMIT = 16 * BODY_LIMIT;

const MAX_ELECTORS = 32;

type Responding = Pick<Request, 'respond'>;

export interface ProcessorDependencies extends BaseDependencies {
  readonly routes: RouteInfo;
  readonly kvConfig: KvConfig;
  /** Present only with clusterTest. It is closed together with the processor. */
  readonly productRoutes?: ProductRoutes | undefined;
  readonly settings: NamesrvSettings;
  readonly tls?: Tls;
  readonly cutOff?: { readonly hasDoubt: boolean };
  /** Sends NOTIFY_MIN_BROKER_ID_CHANGE to a broker, one-way. It must not throw. */
  readonly notifyBroker: (address: string, ext: ExtFields) => void;
}

export class NamesrvProcessor {
  readonly #deps: ProcessorDependencies;
  readonly #routes: RouteInfo;
  readonly #config: NamesrvConfig;
  readonly #bodies = new RegisterBodies();
  readonly #ownership: Ownership;
  readonly #lost = new LostBrokers();
  /** The brokers that have unregistered. */
  readonly #stopped = new LostBrokers();
  /** Channels that brokers have registered over, by id. */
  /** The address and run id of the Gantry broker that has registered over each open connection. */
  readonly #runs = new Map<number, string>();
  readonly #channels = new Map<number, Channel>();
  readonly #missing: MissingTopics;
  readonly #startedAt: number;
  #stopping = false;

  constructor(deps: ProcessorDependencies) {
    this.#deps = deps;
    this.#routes = deps.routes;
    this.#config = deps.settings.config;
    this.#missing = new MissingTopics(deps.clock);
    this.#startedAt = deps.clock.monotonic();
    this.#ownership = new Ownership({
      clock: deps.clock,
      isRouted: (who) => this.#routes.isRouted(who),
      evict: (channel, reason) => {
        for (const gone of this.#routes.channelClosed(channel.id)) this.#brokerGone(gone, reason);
        channel.close(reason);
      },
    });
  }

  /** Answers one request. The server turns an exception into an answer. */
  handle(request: Request): void {
    if (refuseBody(request, request.code === RequestCode.REGISTER_BROKER ? REGISTER_BODY_LIMIT : BODY_LIMIT)) return;
    switch (request.code) {
      case RequestCode.GET_ROUTEINFO_BY_TOPIC:
        return this.#getRoute(request);
      case RequestCode.REGISTER_BROKER:
        return this.#registerBroker(request);
      case RequestCode.UNREGISTER_BROKER:
        return this.#unregisterBroker(request);
      case RequestCode.BROKER_HEARTBEAT:
        return this.#heartbeat(request);
      case RequestCode.QUERY_DATA_VERSION:
        return this.#queryDataVersion(request);
      case RequestCode.GET_BROKER_MEMBER_GROUP:
        return this.#memberGroup(request);
      case RequestCode.GET_BROKER_CLUSTER_INFO:
        return this.#clusterInfo(request);
      case RequestCode.REGISTER_TOPIC_IN_NAMESRV:
        return this.#registerTopic(request);
      case RequestCode.DELETE_TOPIC_IN_NAMESRV:
        return this.#deleteTopic(request);
      case RequestCode.WIPE_WRITE_PERM_OF_BROKER:
      case RequestCode.ADD_WRITE_PERM_OF_BROKER:
        return this.#changeWritePerm(request);
      case RequestCode.PUT_KV_CONFIG:
      case RequestCode.GET_KV_CONFIG:
      case RequestCode.DELETE_KV_CONFIG:
      case RequestCode.GET_KVLIST_BY_NAMESPACE:
        return this.#kvConfig(request);
      case RequestCode.UPDATE_NAMESRV_CONFIG:
      case RequestCode.GET_NAMESRV_CONFIG:
        return this.#namesrvConfig(request);
      default:
        return this.#topicLists(request);
    }
  }

  /** Removes brokers that no longer send heartbeats, and closes their connections. */
  scanNotActiveBrokers(): void {
    this.#ownership.expire();
    for (const gone of this.#routes.scanNotActiveBrokers(this.#deps.clock.monotonic())) {
      this.#brokerGone(gone, `nothing came from it for ${gone.timeoutMs} ms`);
      this.#channels.get(gone.channelId)?.close('the broker that registered over it went silent');
    }
  }

  /** From now on the end of a connection no longer removes its brokers. */
  async stop(): Promise<void> {
    this.#stopping = true;
    await this.#deps.productRoutes?.close();
  }

  #getRoute(request: Request): void {
    const waitUntil = this.#startedAt + this.#config.waitSecondsForService * 1000;
    if (this.#config.needWaitForService && this.#deps.clock.monotonic() < waitUntil) {
      return request.respond(ResponseCode.SYSTEM_ERROR, 'name server not ready');
    }
    const { header } = request;
    const topic = header.get('topic');
    const mark = this.#deps.cutOff?.hasDoubt ? { gantryCutOff: true } : undefined;
    let route = topic === undefined ? undefined : this.#routes.pickupTopicRoute(topic);
    if (topic !== undefined && this.#deps.productRoutes === undefined) {
      this.#missing.asked(request.channel, topic, route !== undefined, header.get('gantryConsumerGroup'));
    }
    if (route === undefined) {
      const remark = `No topic route info in name server for the topic: ${topic ?? null}${FAQ_HINT}`;
      const { productRoutes } = this.#deps;
      if (productRoutes === undefined || topic === undefined || header.bool(PASSED_ON, false)) {
        return request.respond(ResponseCode.TOPIC_NOT_EXIST, remark, mark);
      }
      const responder = request.defer();
      return void productRoutes.find(topic).then((body) => {
        if (body === undefined) responder.respond(ResponseCode.TOPIC_NOT_EXIST, remark);
        else responder.respond(ResponseCode.SUCCESS, null, null, body);
      });
    }
    if (this.#config.orderMessageEnable) {
      const orderTopicConf = this.#deps.kvConfig.get(ORDER_TOPIC_CONFIG, topic);
      if (orderTopicConf !== undefined) route.orderTopicConf = orderTopicConf;
    }
    if (header.bool(ZONE_MODE, false)) {
      const zoneName = header.get(ZONE_NAME) ?? '';
      if (zoneName.trim() !== '') route = filterByZone(route, zoneName);
    }
    succeed(request, route, mark);
  }

  #clusterInfo(request: Request): void {
    const info = this.#routes.clusterInfo();
    const now = this.#deps.clock.monotonic();
    // A proxy that reaches no master asks for this, to tell a broken link from a broker that has vanished.
    const withinMs = request.header.longOr('gantryHeardWithinMs', -1);
    if (withinMs >= 0) {
      const gantryUnheard = this.#routes.unheardSince(now - withinMs).join(';');
      return succeed(request, info, { gantryUnheard });
    }
    if (!request.header.bool('gantryLost', false)) return succeed(request, info);
    succeed(request, {
      ...info,
      gantryLostBrokers: this.#lost.list(now),
      gantryStoppedBrokers: this.#stopped.list(now),
      gantryMissingTopics: this.#missing.list((topic) => this.#routes.pickupTopicRoute(topic) !== undefined),
      gantryConflicts: this.#ownership.conflicts(),
    });
  }

  #registerBroker(request: Request): void {
    const { header, channel } = request;
    const body = request.buffer.subarray(request.bodyStart, request.bodyEnd);
    const crc = header.intOr('bodyCrc32', 0);
    if (crc !== 0 && crc !== crc32(body)) {
      this.#deps.logger.warn(`registration from ${channel.remoteAddress} refused: crc32 not match`);
      return request.respond(ResponseCode.SYSTEM_ERROR, 'crc32 not match');
    }
    const who = identity(request);
    const compressed = header.bool('compressed', false);
    const registration: Registration = {
      ...who,
      haServerAddr: header.get('haServerAddr'),
      zoneName: header.get(ZONE_NAME),
      enableActingMaster:
        header.get('enableActingMaster') === undefined ? undefined : header.bool('enableActingMaster', false),
      heartbeatTimeoutMs:
        header.get('heartbeatTimeoutMillis') === undefined ? undefined : header.long('heartbeatTimeoutMillis'),
      term: header.get('gantryTerm') === undefined ? undefined : header.long('gantryTerm'),
      tables: this.#bodies.read(channel.id, body, compressed, header.version),
      channelId: channel.id,
    };
    this.#watch(channel);
    if (this.#isOvertaken(request, who.brokerAddr)) {
      return request.respond(ResponseCode.SYSTEM_ERROR, 'this broker has since registered over a newer connection');
    }
    const candidate = candidateOf(request, registration);
    let responder: Responding = request;
    let isDecided = false;
    this.#ownership.admit(candidate, (refusal) => {
      isDecided = true;
      if (refusal !== undefined) return responder.respond(ResponseCode.SYSTEM_ERROR, refusal, { gantryRefused: true });
      this.#takeRegistration(responder, { ...registration, isReplaced: this.#ownership.isReplaced(candidate) });
    });
    if (!isDecided) responder = request.defer();
  }

  /** A registration on a connection that its broker has replaced may arrive late. It must not undo the newer one. */
  #isOvertaken({ channel, header }: Request, brokerAddr: string): boolean {
    const runId = header.get('gantryRunId');
    if (runId === undefined) return false;
    const run = `${runId} ${brokerAddr}`;
    this.#runs.set(channel.id, run);
    for (const [id, other] of this.#runs) if (other === run && id > channel.id) return true;
    return false;
  }

  #takeRegistration(request: Responding, registration: Registration): void {
    const who: BrokerIdentity = registration;
    const result = this.#routes.registerBroker(registration, this.#deps.clock.monotonic());
    if (result.outcome === 'refused') {
      this.#deps.logger.warn(`${nameOf(who)} has not registered yet; its single topic is refused`);
      return request.respond(ResponseCode.SYSTEM_ERROR, 'register broker failed');
    }
    if (result.outcome === 'ignored') {
      this.#deps.logger.warn(`${nameOf(who)} is ignored: a broker with a newer state has taken its id`);
    } else if (result.fresh) {
      void this.#noteArrival(who);
      this.#deps.logger.info(`${nameOf(who)} registered with ${registration.tables.topics.length} topics`);
    }
    if (result.minBrokerChange !== undefined) this.#notify(result.minBrokerChange);
    const { haServerAddr, masterAddr } = result;
    const orderTopics = this.#config.returnOrderTopicConfigToBroker
      ? this.#deps.kvConfig.namespace(ORDER_TOPIC_CONFIG)
      : undefined;
    succeed(request, orderTopics && { table: orderTopics }, { haServerAddr, masterAddr });
  }

  /** A broker that has moved can be back before the connection from its old address is known to be dead. */
  async #noteArrival(who: BrokerIdentity): Promise<void> {
    const wasGone = [this.#lost, this.#stopped].map((gone) => gone.arrived(who.brokerName, who.brokerAddr));
    if (wasGone.includes(true)) return;
    if (await this.#ownership.evictSilent(who)) this.#lost.arrived(who.brokerName, who.brokerAddr);
  }

  #unregisterBroker(request: Request): void {
    const who = identity(request);
    if (!this.#ownership.release(who, request.channel)) return succeed(request);
    const change = this.#routes.unregisterBroker(who);
    const { clusterName: cluster, brokerName, brokerAddr: address } = who;
    this.#stopped.add(
      { cluster, brokerName, address, wasSlave: who.brokerId > 0 || undefined },
      this.#deps.clock.monotonic(),
    );
    this.#deps.logger.info(`${nameOf(who)} unregistered`);
    if (change !== undefined) this.#notify(change);
    this.#ownership.notifyHolder(who);
    succeed(request);
  }

  #heartbeat(request: Request): void {
    const { header } = request;
    this.#routes.touch(header.required('clusterName'), header.required('brokerAddr'), this.#deps.clock.monotonic());
    succeed(request);
  }

  #queryDataVersion(request: Request): void {
    const { header } = request;
    const clusterName = header.required('clusterName');
    const brokerAddr = header.required('brokerAddr');
    const body = request.buffer.subarray(request.bodyStart, request.bodyEnd);
    const sent = body.length === 0 ? undefined : readDataVersion(body);
    const known = this.#routes.dataVersionOf(clusterName, brokerAddr);
    this.#routes.touch(clusterName, brokerAddr, this.#deps.clock.monotonic());
    const changed = sent === undefined || known === undefined || !sameDataVersion(sent, known);
    succeed(request, known, { changed });
  }

  #memberGroup(request: Request): void {
    const { header } = request;
    const group = this.#routes.brokerMemberGroup(
      header.get('clusterName'),
      header.get('brokerName'),
      header.bool('gantryOwnCluster', false),
    );
    succeed(request, { brokerMemberGroup: group });
  }

  #registerTopic(request: Request): void {
    const body = request.buffer.subarray(request.bodyStart, request.bodyEnd);
    const topic = request.header.required('topic');
    if (body.length > 0) {
      const unknown = this.#routes.registerTopic(topic, readQueueDatas(body));
      if (unknown.length > 0) {
        this.#deps.logger.warn(`topic ${topic}: queues of unknown brokers left out: ${unknown.join(', ')}`);
      }
    }
    succeed(request);
  }

  #deleteTopic(request: Request): void {
    const clusterName = request.header.get('clusterName');
    const topic = request.header.required('topic');
    const brokerNames = request.header.get('gantryBrokerNames');
    if (brokerNames !== undefined) {
      this.#routes.deleteQueues(topic, brokerNames.split(';'));
      this.#deps.logger.info(`topic ${topic} deleted from ${brokerNames}`);
      return succeed(request);
    }
    this.#routes.deleteTopic(topic, clusterName === '' ? undefined : clusterName);
    this.#deps.logger.info(`topic ${topic} deleted${clusterName ? ` from the cluster ${clusterName}` : ''}`);
    succeed(request);
  }

  #changeWritePerm(request: Request): void {
    const brokerName = request.header.get('brokerName') ?? '';
    const wipe = request.code === RequestCode.WIPE_WRITE_PERM_OF_BROKER;
    const count = wipe ? this.#routes.wipeWritePerm(brokerName) : this.#routes.addWritePerm(brokerName);
    const done = wipe ? 'wiped' : 'given';
    this.#deps.logger.info(`write permission of ${count} topics of broker ${brokerName} ${done}`);
    succeed(request, undefined, wipe ? { wipeTopicCount: count } : { addTopicCount: count });
  }

  #kvConfig(request: Request): void {
    const { kvConfig } = this.#deps;
    const namespace = request.header.get('namespace');
    const key = request.header.get('key');
    if (request.code === RequestCode.PUT_KV_CONFIG) {
      if (namespace === undefined || key === undefined) {
        return request.respond(ResponseCode.SYSTEM_ERROR, 'namespace or key is null');
      }
      kvConfig.put(namespace, key, request.header.get('value'));
      return succeed(request);
    }
    if (request.code === RequestCode.DELETE_KV_CONFIG) {
      kvConfig.delete(namespace, key);
      return succeed(request);
    }
    if (request.code === RequestCode.GET_KV_CONFIG) {
      const value = kvConfig.get(namespace, key);
      if (value !== undefined) return succeed(request, undefined, { value });
      const remark = `No config item, Namespace: ${namespace ?? null} Key: ${key ?? null}`;
      return request.respond(ResponseCode.QUERY_NOT_FOUND, remark);
    }
    const table = kvConfig.namespace(namespace);
    if (table !== undefined) return succeed(request, { table });
    request.respond(ResponseCode.QUERY_NOT_FOUND, `No config item, Namespace: ${namespace ?? null}`);
  }

  #namesrvConfig(request: Request): void {
    const { settings, logger } = this.#deps;
    if (request.code === RequestCode.GET_NAMESRV_CONFIG) {
      return request.respond(
        ResponseCode.SUCCESS,
        null,
        expiryFields(this.#deps.tls, this.#deps.clock),
        Buffer.from(settings.list(), 'utf8'),
      );
    }
    const text = Buffer.from(request.bodyCopy()).toString('utf8');
    if (text !== '') {
      const { code, remark } = settings.change(text, request.header.get('gantryExplain') === 'true');
      if (code !== ResponseCode.SUCCESS) return request.respond(code, remark);
      logger.info(`settings changed by ${request.channel.remoteAddress}: ${text.trim().replaceAll('\n', ', ')}`);
      if (remark !== undefined) return request.respond(code, remark);
    }
    succeed(request);
  }

  #topicLists(request: Request): void {
    const { enableTopicList, enableAllTopicList } = this.#config;
    switch (request.code) {
      case RequestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER:
        return enableAllTopicList ? succeed(request, this.#routes.allTopics()) : disabled(request);
      case RequestCode.GET_SYSTEM_TOPIC_LIST_FROM_NS:
        return succeed(request, this.#routes.systemTopics());
      case RequestCode.GET_TOPICS_BY_CLUSTER: {
        if (!enableTopicList) return disabled(request);
        return succeed(request, this.#routes.topicsByCluster(request.header.get('cluster') ?? ''));
      }
      case RequestCode.GET_UNIT_TOPIC_LIST:
        return enableTopicList ? succeed(request, this.#routes.unitTopics('unit')) : disabled(request);
      case RequestCode.GET_HAS_UNIT_SUB_TOPIC_LIST:
        return enableTopicList ? succeed(request, this.#routes.unitTopics('unitSub')) : disabled(request);
      case RequestCode.GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST:
        return enableTopicList ? succeed(request, this.#routes.unitTopics('unitSubOnly')) : disabled(request);
      default: {
        const name = requestRow(request.code).isForController && requestName(request.code);
        const remark =
          name === undefined
            ? ` request type ${request.code} not supported`
            : `${name} is for a controller, and this is the port of a name server`;
        return request.respond(ResponseCode.REQUEST_CODE_NOT_SUPPORTED, remark);
      }
    }
  }

  #watch(channel: Channel): void {
    if (this.#channels.has(channel.id)) return;
    this.#channels.set(channel.id, channel);
    channel.onClose(() => {
      this.#channels.delete(channel.id);
      this.#runs.delete(channel.id);
      this.#bodies.forget(channel.id);
      this.#ownership.channelClosed(channel);
      if (this.#stopping) return;
      for (const gone of this.#routes.channelClosed(channel.id)) this.#brokerGone(gone, 'its connection ended');
    });
  }

  #brokerGone(gone: ExpiredBroker, reason: string): void {
    const { clusterName: cluster, brokerName, brokerAddr: address } = gone;
    this.#lost.add(
      { cluster, brokerName, address, wasSlave: gone.wasSlave || undefined },
      this.#deps.clock.monotonic(),
    );
    this.#deps.logger.warn(`broker ${gone.brokerAddr} of the cluster ${gone.clusterName} removed: ${reason}`);
    if (gone.minBrokerChange !== undefined) this.#notify(gone.minBrokerChange);
  }

  #notify(change: MinBrokerChange): void {
    if (!this.#config.notifyMinBrokerIdChanged) return;
    const { notify, ...ext } = change;
    for (const address of notify) this.#deps.notifyBroker(address, ext);
  }
}

function identity(request: Request): BrokerIdentity {
  const { header } = request;
  return {
    clusterName: header.required('clusterName'),
    brokerName: header.required('brokerName'),
    brokerAddr: header.required('brokerAddr'),
    brokerId: header.long('brokerId'),
  };
}

function candidateOf(request: Request, { tables, term }: Registration): Candidate {
  const { channel, header } = request;
  const optional = (name: string) => (header.get(name) === undefined ? undefined : header.long(name));
  return {
    ...identity(request),
    channel,
    epoch: term ?? tables.dataVersion.stateVersion,
    runId: optional('gantryRunId'),
    hasFixedRole: header.bool('gantryFixedRole', false),
    electors: header.get('gantryElectors')?.split(';', MAX_ELECTORS),
    heldMs: optional('gantryHeldMs'),
    wasRefused: header.bool('gantryRefused', false),
  };
}

function succeed(request: Responding, body?: object, ext?: ExtFields): void {
  request.respond(ResponseCode.SUCCESS, null, ext ?? null, body === undefined ? null : toJsonBytes(body));
}

function disabled(request: Request): void {
  request.respond(ResponseCode.SYSTEM_ERROR, 'disable');
}
