import { ResponseCode } from '../../../remoting/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import { refuse } from './handler-registry.ts';

/**
 * Refuses a request while a sync is overdue. Call this before a change whose answer needs the sync. That answer would be
 * an error although the change is in force, and a repeat could make it twice.
 */
export function expectTimelySyncs({ overdueReason }: Pick<MessageStore, 'overdueReason'>): void {
  if (overdueReason !== undefined)
    refuse(ResponseCode.SERVICE_NOT_AVAILABLE, `nothing is changed, because ${overdueReason}`);
}
