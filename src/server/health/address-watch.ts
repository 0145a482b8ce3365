// A broker that has chosen its address by itself keeps it until a start or a request changes it, since the address is
// in the routes. If the machine loses that address, as a laptop in another network does, no client arrives.

import { attempt, type Clock, type Findings, type Timer } from '../../common/index.ts';

const POLL_INTERVAL_MS = 5000;

export interface AddressWatchDependencies {
  readonly clock: Clock;
  readonly findings: Findings;
  readonly localAddresses: () => ReadonlyArray<{ readonly address: string }>;
}

export class AddressWatch {
  /** Why clients cannot arrive, or undefined. */
  fault: string | undefined;
  readonly #timer: Timer | undefined;
  readonly #clear: () => void;

  constructor(ip: string, { clock, findings, localAddresses }: AddressWatchDependencies) {
    this.#clear = () => findings.clear('wrong-address', ip);
    const isOwn = (): boolean | undefined => attempt(localAddresses)?.some(({ address }) => address === ip);
    // Some addresses work without being listed, such as 127.0.0.2.
    if (isOwn() !== true) return;
    const text = `Clients are told to connect to ${ip}, but this machine no longer has that address.`;
    const advice =
      'Restart the broker, so that it detects its current address. ' +
      'If the address often changes, set brokerIP1 to a host name.';
    this.#timer = clock.every(POLL_INTERVAL_MS, () => {
      this.fault = isOwn() === false ? text : undefined;
      if (this.fault === undefined) this.#clear();
      else findings.raise({ id: 'wrong-address', subject: ip, severity: 'error', text, advice });
    });
  }

  stop(): void {
    this.#timer?.cancel();
    this.fault = undefined;
    this.#clear();
  }
}
