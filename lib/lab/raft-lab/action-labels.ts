import type { ScriptVerb } from './link.js'

/**
 * The labels of the actions in the Raft lab, an interactive teaching page. Students see them on buttons and in challenges, while
 * URLs and course files use the keys.
 */
export const actionLabels: Readonly<Record<ScriptVerb, string>> = {
  crash: 'Crash',
  restart: 'Restart',
  pause: 'Pause server',
  resume: 'Resume server',
  wipe: 'Erase disk',
  slow: 'Slow disk',
  fast: 'Fast disk',
  timeout: 'Time out',
  propose: 'Write',
  read: 'Read',
  snapshot: 'Snapshot',
  transfer: 'Transfer here',
  add: 'Add server',
  promote: 'Promote',
  remove: 'Remove',
  cut: 'Cut a line',
  block: 'Cut one way',
  mend: 'Restore a line',
  split: 'Isolate',
  join: 'Restore a partition',
  heal: 'Heal lines',
  drop: 'Drop',
  delay: 'Delay',
  double: 'Double',
  hold: 'Hold timers',
  release: 'Release timers',
}
