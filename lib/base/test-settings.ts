/**
 * Settings that skein's own tests override through environment variables. No setting may affect stored data, or how a Raft
 * command is applied.
 */

const overrideMs = Number(globalThis.process?.env.SKEIN_TEST_MONITOR_MS)

/** Overrides the default of `monitorMs`, the time for which a rollout watches new tasks for failure. Undefined outside tests. */
export const testMonitorMs: number | undefined = overrideMs > 0 ? overrideMs : undefined
