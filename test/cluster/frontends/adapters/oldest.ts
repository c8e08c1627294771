/**
 * A module resolution hook that replaces each package for which skein has an adapter with its oldest supported version, installed
 * as `oldest-NAME`.
 */
import type { ResolveHook } from 'node:module'

const packages = ['socket.io', 'socket.io-adapter', 'express-session', '@fastify/session', 'express-rate-limit']

export const resolve: ResolveHook = (name, context, next) =>
  next(packages.includes(name) ? `oldest-${name.replace('@fastify/', 'fastify-')}` : name, context)
