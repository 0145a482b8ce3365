// Reasons and advice that the refusals of several settings share.

/** Advice for settings where data that RocketMQ stored would be missing. */
export const IF_NEW_STORE = 'remove this setting if the store is new, or keep RocketMQ for this broker';
