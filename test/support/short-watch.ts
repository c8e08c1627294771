/**
 * Shortens the time for which a rollout monitors a new task from 5 s to 1 s, here and in child processes. Import this before
 * anything from lib/.
 */
process.env.SKEIN_TEST_MONITOR_MS = '1000'
