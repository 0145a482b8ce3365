/** These retention times apply to unread messages only if they are written, and then even with their default value. */
export const EXPIRY_SETTINGS: readonly string[] = ['fileReservedTime', 'gantryBucketReservedHours'];
