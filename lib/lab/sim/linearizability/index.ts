/**
 * A linearizability checker for recorded histories of registers, or of any object with a model. For each key, it searches for an order of
 * the operations that respects their real-time order and explains every result. If there is none, the store did not behave like a
 * single object, and the checker explains why.
 *
 * Source: Herlihy, Wing 1990 (the property); Wing, Gong 1993 and Lowe 2017 (the search).
 *
 * May import: base. Must never know: who recorded the history, and how.
 * @module
 */
export { type CheckOptions, checkHistory, type HistoryVerdict, type ModelVerdict } from './check.js'
export { formatHistory, type Operation, parseHistory, type Value } from './history.js'
export type { HistoryModel, ModelCall } from './model.js'
