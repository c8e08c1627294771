/** Containers outlive their peer, so the cluster waits for the peer before it replaces them. */

/** The wait after a crash of a peer or an engine. It covers a restart by a supervisor; a longer wait prolongs real outages. */
export const containerWaitMs = 5_000

/** The message of a task that ended because of its engine. That is not a failure of the task. */
export const engineLostMessage = 'its Docker engine stopped or restarted'
