/**
 * Locates third-party Compose files, and the API requests that Docker sends for them. They have their own licences, so they are
 * kept outside the repository.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../../../support/documents.js'

export const publicDir = join(root, '../shared/data/compose')
export const needsPublicFiles = { skip: existsSync(publicDir) ? false : 'needs ../shared/data/compose' }
