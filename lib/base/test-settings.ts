/** What skein's own tests may change for a process and its children. No setting may reach a stored byte or the applying of a command. */

const overrideMs = Number(globalThis.process?.env.SKEIN_TEST_MONITOR_MS)

/** Replaces the default of `monitorMs` where a leader or a client waits for it. Undefined outside tests. */
export const testMonitorMs: number | undefined = overrideMs > 0 ? overrideMs : undefined
