/** A module hook that swaps each package of an adapter for the oldest version that the adapter claims. */
import type { ResolveHook } from 'node:module'

const packages = ['socket.io', 'socket.io-adapter', 'express-session', '@fastify/session', 'express-rate-limit']

export const resolve: ResolveHook = (name, context, next) =>
  next(packages.includes(name) ? `oldest-${name.replace('@fastify/', 'fastify-')}` : name, context)
