/** How skein tells the socket of `skein docker-socket` from an engine's. */

/**
 * The socket's file gets this time of modification, in seconds since 1970. The search for an engine can read it without
 * connecting, also through a link or a mount and after the server was killed.
 */
export const ownSocketMtime = 7470

/** Every request of skein to an engine has this header, and skein's own server refuses such a request with this status. */
export const forEngineOnly = { header: 'x-skein-engine-only', status: 421 } as const
