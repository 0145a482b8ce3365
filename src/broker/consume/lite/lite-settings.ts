import type { FieldsOf, LITE_TOPICS } from '../../../common/config/index.ts';

/** The broker's settings for lite topics, which are small topics below a parent topic. */
export type LiteSettings = FieldsOf<typeof LITE_TOPICS, 'broker'>;
