/** Public Compose files and what Docker makes of them. They have their own licences, so they lie outside the repository. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../../documents.js'

export const publicDir = join(root, '../shared/data/compose')
export const needsPublicFiles = { skip: existsSync(publicDir) ? false : 'needs ../shared/data/compose' }
