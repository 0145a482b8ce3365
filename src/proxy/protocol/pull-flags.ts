// Defines the bits of the field sysFlag in the pulls that the proxy sends to brokers.

/** The broker may hold the pull until a message comes. */
export const SUSPEND = 2;
/** The broker takes the filter from the request. */
export const WITH_SUBSCRIPTION = 4;
