/**
 * grader: runs a student's Raft under hostile schedules, and tells the shortest story of a failure.
 *
 * May import: base, sim (its event queue and its seeds). Must never know: how the student's Raft keeps its state. Results rest on messages and applied commands.
 * Source: Ongaro and Ousterhout 2014, figures 2, 3, 8 and 13.
 * @module
 */
export { grade } from './grade.js'
export { starterSource } from './starter.js'
