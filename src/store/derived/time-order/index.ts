export { type SavedTimeOrder, type Stretch, TimeOrder } from './time-order.ts';
export { TimeSurvey } from './time-survey.ts';
