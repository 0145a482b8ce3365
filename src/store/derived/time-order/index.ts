// Tracks where the records' store times jump backwards, so that searches by time stay correct.

export { type SavedTimeOrder, type Stretch, TimeOrder } from './time-order.ts';
export { TimeSurvey } from './time-survey.ts';
