/**
 * coordination: distributed locks, singletons, cron jobs and leader callbacks, which let the processes of an app run work in one
 * place at a time. Each process holds them under a lease that it keeps renewing with the leader. If the process dies or becomes
 * unreachable, its lease ends and a waiting process takes over.
 * @module
 */
export {}
