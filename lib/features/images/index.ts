/**
 * images: packs build contexts, and lends the registry client to managers. Needs no engine. Users of this room load it on first use.
 *
 * May import: base, model, drivers. Must never know: the tables, sessions, which node runs what.
 * @module
 */
export { checkLogin, lookUpTag } from '../../runtime/drivers/docker/images/registry-client.js'
export { openContext } from './build-context.js'
