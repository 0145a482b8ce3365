// Says how long a broker's disk keeps messages, by its two settings for that. Brokers and tools must agree on it.

export const CONSUMED_SETTING = 'gantryKeepConsumedHours';
/** The highest number of hours that a setting can have. */
export const FOR_EVER_HOURS: number = 2 ** 31 - 1;

interface Times {
  readonly config: { readonly fileReservedTime: number; readonly gantryKeepConsumedHours: number };
  /** Tells whether the user has written a setting. */
  readonly isGiven: (setting: string) => boolean;
}

/** Returns the age at which any message is deleted, consumed or not. It is Infinity unless the user has written one. */
export function limitHours({ config, isGiven }: Times): number {
  return isGiven('fileReservedTime') ? config.fileReservedTime : Number.POSITIVE_INFINITY;
}

/** Returns the age at which a file of the log expires, and goes unless somebody waits for its messages. */
export function consumedHours(times: Times): number {
  const { fileReservedTime, gantryKeepConsumedHours: hours } = times.config;
  return hours < 0 ? fileReservedTime : Math.min(hours, limitHours(times));
}

/** Works like `consumedHours`, for the settings that a broker has listed. RocketMQ has only fileReservedTime. */
export function consumedHoursIn(values: ReadonlyMap<string, string>, written: ReadonlySet<string> | undefined): number {
  const config = {
    fileReservedTime: Number(values.get('fileReservedTime')),
    gantryKeepConsumedHours: Number(values.get(CONSUMED_SETTING) ?? -1),
  };
  return consumedHours({ config, isGiven: (setting) => written?.has(setting) ?? true });
}
