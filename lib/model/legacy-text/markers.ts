/** FROZEN: markers that read like prose, but by which every release recognises stored records and files. */

/** Ends the node's name in the binding of data that a rebuild has not restored. No node can have such a name. */
export const lostEnding = ' of the old cluster'

/** The node's id and name in a binding whose data a backup does not locate. No node can have this name. */
export const unknownNode = 'an unknown node'

/** Begins the systemd units and scripts that skein may overwrite. */
export const ownMark = '# Written by skein server add.'

/** The notices of lost lines in a task's stored log. */
export const droppedText = '[skein: the lines of this task made room for others]'
export const missingText = '[skein: lines are missing here: they were dropped before they were read]'

/** The stored `failure` of a rollout that an operator has aborted. */
export const abortedOnRequest = 'aborted on request'
