// Finds the filter of a pull: the expression in the request, or else the subscription from a heartbeat. When a waiting
// pull is woken, the filter is looked up again. RocketMQ calls this PullMessageProcessor.

import { isTagType, MATCH_ALL } from '../../../protocol/filter/index.ts';
import { retryTopic, SUB_ALL } from '../../../protocol/index.ts';
import { type Channel, ResponseCode } from '../../../remoting/index.ts';
import type { TagFilter } from '../../../store/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { NOT_SUBSCRIBED } from '../../state/client/subscription-difference.ts';
import { GuardedRead, type ReadGuard } from '../../state/filter/guarded-read.ts';
import { KeptFilters } from '../../state/filter/kept-filters.ts';
import { MATCH_NONE, splitRetries } from '../../state/filter/member-filters.ts';
import { noPropertyFilter } from '../../state/refusal-remarks.ts';
import { FORBIDDEN_READ } from '../../state/subscription/subscription-group-manager.ts';
import { Forbidden, type ReadRefusal } from '../delivery/read-permissions.ts';
import { retryFilter } from '../delivery/retry-filter.ts';
import type { PullWants } from './pull.ts';

export type FilterContext = Pick<
  BrokerContext,
  'config' | 'consumers' | 'filters' | 'groups' | 'logger' | 'findings' | 'purges'
>;

const ALWAYS_PROTECTING: ReadGuard = { isProtecting: true, skipped: () => {} };
const NOT_LATEST: ReadRefusal = {
  code: ResponseCode.SUBSCRIPTION_NOT_LATEST,
  remark: "the consumer's subscription not latest",
};
const NO_FILTER_DATA: ReadRefusal = {
  code: ResponseCode.FILTER_DATA_NOT_EXIST,
  remark: "The broker's consumer filter data is not exist!Your expression may be wrong!",
};

/**
 * Finds and validates the filters of pulls. One instance serves all pulls. After a check has allowed a pull, `filter`
 * holds its filter until the next call.
 */
export class PullFilters {
  readonly #context: FilterContext;
  readonly #kept = new KeptFilters();
  filter: TagFilter = MATCH_ALL;

  constructor(context: FilterContext) {
    this.#context = context;
  }

  /**
   * Returns the length of the filter expression that the last call of `refusalOfSent` had to compile, or 0 if it
   * compiled none.
   */
  get compiledChars(): number {
    return this.#kept.compiledChars;
  }

  /**
   * Checks the filter expression that a pull carries in its request. Returns the refusal, or undefined if it is
   * allowed.
   */
  refusalOfSent(
    group: string,
    topic: string,
    expression: string | undefined,
    expressionType: string | undefined,
  ): ReadRefusal | undefined {
    const isTag = isTagType(expressionType);
    const text = expression ?? (isTag ? SUB_ALL : '');
    this.#kept.compiledChars = 0;
    if (!isTag && text !== '' && !this.#context.config.enablePropertyFilter) return propertyFilterOff(expressionType!);
    try {
      return this.#take(group, topic, this.#kept.of(topic, text, expressionType));
    } catch (error) {
      // Unlike Gantry, RocketMQ returns all messages if the expression is invalid.
      return {
        code: ResponseCode.SUBSCRIPTION_PARSE_FAILED,
        remark: `parse the consumer's subscription failed: ${(error as Error).message}`,
      };
    }
  }

  /** Checks a pull that uses its group's subscription. `subVersion` is the version that the client knows. */
  refusalOfGroup(
    group: string,
    topic: string,
    subVersion: number,
    broadcastEnabled: boolean,
    channel: Channel,
  ): ReadRefusal | undefined {
    const { config, consumers, groups } = this.#context;
    const info = consumers.find(group);
    if (info === undefined) {
      return {
        code: ResponseCode.SUBSCRIPTION_NOT_EXIST,
        remark: `the consumer's group info not exist, group: ${group} has sent no heartbeat here`,
      };
    }
    if (!broadcastEnabled && info.isBroadcasting) {
      groups.reportRefusedBroadcast(group);
      return {
        code: ResponseCode.NO_PERMISSION,
        remark: `the consumer group[${group}] can not consume by broadcast way (consumeBroadcastEnable of the group is false)`,
        fields: { forbiddenType: Forbidden.BROADCASTING },
      };
    }
    if (groups.isForbidden(group, topic, FORBIDDEN_READ)) {
      return {
        code: ResponseCode.NO_PERMISSION,
        remark: `the consumer group[${group}] is forbidden for topic[${topic}] (the topic is in the group's forbiddenTable)`,
        fields: { forbiddenType: Forbidden.SUBSCRIPTION },
      };
    }
    const subscription = info.subscriptions.get(topic);
    if (subscription === undefined) {
      return {
        code: ResponseCode.SUBSCRIPTION_NOT_EXIST,
        remark: `the consumer's subscription not exist, group: ${group}, topic: ${topic}`,
      };
    }
    const difference = consumers.differences.of(group, topic);
    if (difference?.hasSeveralFilters) {
      const own = info.subscriptionsOf(channel)?.get(topic);
      // The pull is refused until a heartbeat has brought this client's own filter. If it were served with another
      // member's filter, the client would drop messages.
      if (own === undefined || own.data.subVersion < subVersion) return NOT_LATEST;
      const { expressionType } = own.data;
      const filter = difference.filterOf(own.key);
      if (filter === MATCH_NONE) return NO_FILTER_DATA;
      const isAllowed = isTagType(expressionType) || config.enablePropertyFilter;
      return isAllowed ? this.#take(group, topic, filter) : propertyFilterOff(expressionType);
    }
    const { data, filter } = subscription;
    if (data.subVersion < subVersion) return NOT_LATEST;
    return isTagType(data.expressionType)
      ? this.#take(group, topic, filter)
      : this.#refusalOfExpression(group, topic, subVersion, data.expressionType);
  }

  /**
   * Returns a guard that stops the pull before a message that only other members of the group want. Returns undefined
   * if the members' subscriptions need no such protection.
   */
  guardOf({ group, askedTopic: topic, filter }: PullWants, channel: Channel): GuardedRead | undefined {
    const { consumers } = this.#context;
    const differences = consumers.differences.ofGroup(group);
    if (differences === undefined) return undefined;
    if (topic !== retryTopic(group)) return differences.get(topic)?.guardOf(filter);
    // All members read the retry topic without a filter, whatever they subscribe to. So each retry is checked against
    // the filters of its original topic.
    const own = consumers.find(group)?.subscriptionsOf(channel);
    if (own === undefined || ![...differences.values()].some(({ isProtecting }) => isProtecting)) return undefined;
    const split = splitRetries((retried) => {
      const difference = differences.get(retried);
      if (!difference?.isProtecting) return undefined;
      return { ofGroup: difference.ofGroup, own: difference.filterOf(own.get(retried)?.key ?? NOT_SUBSCRIBED) };
    });
    const narrow = (wanted: TagFilter): TagFilter => retryFilter(this.#context, topic, group, wanted);
    return new GuardedRead(ALWAYS_PROTECTING, narrow(split.forOthers), narrow(split.own));
  }

  #refusalOfExpression(
    group: string,
    topic: string,
    subVersion: number,
    expressionType: string,
  ): ReadRefusal | undefined {
    const { config, filters } = this.#context;
    const data = filters.find(topic, group);
    if (data === undefined) return NO_FILTER_DATA;
    if (data.clientVersion < subVersion) {
      return { code: ResponseCode.FILTER_DATA_NOT_LATEST, remark: "the consumer's consumer filter data not latest" };
    }
    if (!config.enablePropertyFilter) return propertyFilterOff(expressionType);
    return this.#take(group, topic, data.filter ?? MATCH_ALL);
  }

  #take(group: string, topic: string, filter: TagFilter): undefined {
    const { config, filters } = this.#context;
    const wanted = config.filterSupportRetry ? filters.retryFilterOf(topic, filter) : filter;
    this.filter = retryFilter(this.#context, topic, group, wanted);
  }
}

function propertyFilterOff(expressionType: string): ReadRefusal {
  return { code: ResponseCode.SYSTEM_ERROR, remark: noPropertyFilter(expressionType) };
}
