/** Every noun of the API, in the order in which paths are tried. */
import type { ApiWorld, Route } from './route.js'
import { systemRoutes } from './system.js'

const nouns: readonly ((world: ApiWorld) => readonly Route[])[] = [
  systemRoutes,
  // The refusals match whole families of paths, so they come last.
]

export function allRoutes(world: ApiWorld): readonly Route[] {
  return nouns.flatMap((routesOf) => routesOf(world))
}
