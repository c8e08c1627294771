import { holdScope } from '../hold-scope.js'

holdScope('canary-web', 3)
