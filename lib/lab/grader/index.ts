/**
 * The grader behind `skein lab check`. It runs a student's Raft implementation on simulated servers, with lost, duplicated and
 * reordered messages and with crashes. When a rule of Raft is violated, it shrinks the failing schedule and explains the
 * remaining steps.
 *
 * Source: Ongaro and Ousterhout 2014, figures 2, 3, 8 and 13.
 *
 * May import: base, sim (its event queue and its seeds). Must never know: how the student's Raft keeps its state. Results rest on messages and applied commands.
 * @module
 */
export { grade } from './grade.js'
export { starterSource } from './starter.js'
