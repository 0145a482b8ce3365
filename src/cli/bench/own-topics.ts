// Creates the topics and the group of one run of `gantry bench`, and removes them again.

import {
  type AdminRequests,
  applyGroup,
  BrokerError,
  deleteGroup,
  deleteRouteAt,
  deleteTopicAt,
  groupChange,
  saveTopic,
} from '../../client/index.ts';
import { failureLine, Progress } from '../../server/terminal/index.ts';

export class OwnTopics {
  readonly #requests: AdminRequests;
  readonly #topics: Array<{ address: string; topic: string }> = [];
  readonly #groups: Array<{ address: string; groupName: string }> = [];

  constructor(requests: AdminRequests) {
    this.#requests = requests;
  }

  async createTopic(address: string, topic: string, queues: number): Promise<void> {
    const shape = { readQueueNums: queues, writeQueueNums: queues };
    await created(this.#topics, { address, topic }, saveTopic(this.#requests, address, topic, shape));
  }

  async createGroup(address: string, groupName: string): Promise<void> {
    const request = applyGroup(this.#requests, groupChange({ address }, groupName, {}));
    await created(this.#groups, { address, groupName }, request);
  }

  /**
   * Removes all that was created, and returns a line for each server on which that failed. Name servers keep a topic
   * until they are told to delete it. If `nameServers` is undefined, the brokers are asked which name servers they use.
   */
  async remove(nameServers: readonly string[] | undefined): Promise<string[]> {
    const failures = new Map<string, string>();
    const ask = async <T>(
      address: string,
      request: (requests: AdminRequests) => Promise<T>,
    ): Promise<T | undefined> => {
      if (failures.has(address)) return undefined;
      try {
        return await request(this.#requests);
      } catch (error) {
        failures.set(address, failureLine(error));
        return undefined;
      }
    };
    const progress = new Progress('removing topics');
    for (const { address, groupName } of this.#groups) {
      await ask(address, (requests) => deleteGroup(requests, address, groupName, true));
    }
    for (const [i, { address, topic }] of this.#topics.entries()) {
      progress.update(i, this.#topics.length);
      await ask(address, (requests) => deleteTopicAt(requests, address, topic));
    }
    progress.end();
    const known = new Set(nameServers);
    for (const address of nameServers === undefined ? new Set(this.#topics.map((one) => one.address)) : []) {
      const settings = await ask(address, (requests) => requests.settings(address));
      for (const one of settings?.get('namesrvAddr')?.match(/[^;\s]+/g) ?? []) known.add(one);
    }
    for (const topic of new Set(this.#topics.map((one) => one.topic))) {
      for (const address of known) await ask(address, (requests) => deleteRouteAt(requests, address, topic));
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
