// Creates the topics and the group of one run of `gantry bench`, and removes them again.

import { type AdminRequests, BrokerError, topicFields } from '../../client/index.ts';
import { failureLine, Progress } from '../../server/terminal/index.ts';

export class OwnTopics {
  readonly #requests: AdminRequests;
  readonly #topics: Array<{ address: string; topic: string }> = [];
  readonly #groups: Array<{ address: string; groupName: string }> = [];

  constructor(requests: AdminRequests) {
    this.#requests = requests;
  }

  async createTopic(address: string, topic: string, queues: number): Promise<void> {
    const fields = topicFields(topic, { readQueueNums: queues, writeQueueNums: queues });
    await created(this.#topics, { address, topic }, this.#requests.ask(address, 'UPDATE_AND_CREATE_TOPIC', fields));
  }

  async createGroup(address: string, groupName: string): Promise<void> {
    const body = JSON.stringify({ groupName });
    const request = this.#requests.ask(address, 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', null, { body });
    await created(this.#groups, { address, groupName }, request);
  }

  /**
   * Removes all that was created, and returns a line for each server on which that failed. Name servers keep a topic
   * until they are told to delete it. If `nameServers` is undefined, the brokers are asked which name servers they use.
   */
  async remove(nameServers: readonly string[] | undefined): Promise<string[]> {
    const failures = new Map<string, string>();
    const ask = async (...request: Parameters<AdminRequests['ask']>): Promise<Uint8Array | undefined> => {
      const [address] = request;
      if (failures.has(address)) return undefined;
      try {
        return (await this.#requests.ask(...request)).body;
      } catch (error) {
        failures.set(address, failureLine(error));
        return undefined;
      }
    };
    const progress = new Progress('removing topics');
    for (const { address, groupName } of this.#groups) {
      await ask(address, 'DELETE_SUBSCRIPTIONGROUP', { groupName, cleanOffset: true });
    }
    for (const [i, { address, topic }] of this.#topics.entries()) {
      progress.update(i, this.#topics.length);
      await ask(address, 'DELETE_TOPIC_IN_BROKER', { topic });
    }
    progress.end();
    const known = new Set(nameServers);
    for (const address of nameServers === undefined ? new Set(this.#topics.map((one) => one.address)) : []) {
      const config = Buffer.from((await ask(address, 'GET_BROKER_CONFIG', null)) ?? []).toString();
      for (const one of /^namesrvAddr=(.+)/m.exec(config)?.[1]?.match(/[^;\s]+/g) ?? []) known.add(one);
    }
    for (const topic of new Set(this.#topics.map((one) => one.topic))) {
      for (const address of known) await ask(address, 'DELETE_TOPIC_IN_NAMESRV', { topic });
    }
    return [...failures.values()];
  }
}

/**
 * Adds `entry` to the list of things to remove. It is taken off again only if the request was refused or never sent,
 * because a request without an answer may have been carried out.
 */
async function created<T>(list: T[], entry: T, request: Promise<unknown>): Promise<void> {
  list.push(entry);
  try {
    await request;
  } catch (error) {
    if (error instanceof BrokerError || (error as { code?: string }).code === 'REMOTING_CONNECT') list.pop();
    throw error;
  }
}
