/**
 * `skein docker-socket` serves the Docker API on a socket. These two markers keep skein from mistaking that socket for a real
 * Docker or Podman engine.
 */

/**
 * The mtime that marks the socket file, in seconds since 1970. Engine detection can read it without connecting, even through a
 * link or a mount, and after the server was killed.
 */
export const ownSocketMtime = 7470

/** Every request of skein to an engine has this header, and skein's own server refuses such a request with this status. */
export const forEngineOnly = { header: 'x-skein-engine-only', status: 421 } as const
