/** Import this before anything of lib/. A new task is then watched for 1 s instead of 5 s, here and in child processes. */
process.env.SKEIN_TEST_MONITOR_MS = '1000'
