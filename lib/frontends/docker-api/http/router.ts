/** Finds the route of a request. Any version prefix is accepted, because a refused one breaks tools that never negotiate. Pure. */
import { badRequest, DockerError } from '../errors.js'
import { apiMinor } from '../meta.js'
import { QueryParams } from '../query.js'
import type { ApiRequest, ApiRoute } from '../route.js'

export interface ApiRouteMatch extends Pick<ApiRequest, 'ref' | 'query' | 'minor'> {
  readonly route: ApiRoute
}

/** The returned function throws a DockerError: 404 for an unknown path, 400 for a malformed one. */
export function routerOf(routes: readonly ApiRoute[]): (method: string, url: string) => ApiRouteMatch {
  const table = routes.map((route) => {
    const source = route.pattern.replace(/^\*/, '\\S+').replace('{id}', '([^/]+)').replace('{name}', '(.+)')
    return { route, form: new RegExp(`^${source}/?$`) }
  })
  return (method, url) => {
    const [, major, minor = '0', path = '', search = ''] =
      /^(?:\/v(\d+)(?:\.(\d+))?[\d.]*(?=\/))?([^?]*)\??(.*)$/s.exec(url) ?? []
    const requestLine = `${method} ${path}`
    for (const { route, form } of table) {
      const found = form.exec(requestLine)
      if (found !== null)
        return {
          route,
          ref: decoded(found[1] ?? ''),
          query: new QueryParams(search),
          minor: major === '1' ? Number(minor) : apiMinor,
        }
    }
    throw new DockerError(404, 'page not found')
  }
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw badRequest(`invalid URL escape in ${JSON.stringify(text)}`)
  }
}
