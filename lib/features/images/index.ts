/**
 * images: builds images, stores them in the built-in registry, resolves tags at deploy, and prunes unused images. This entry
 * exports only the parts that callers load on first use: the packing of build contexts, and the registry client for managers.
 * Neither needs a Docker engine.
 * @module
 */
export { checkLogin, lookUpTag } from '../../runtime/drivers/docker/images/registry-client.js'
export { openContext } from './build-context.js'
