import { holdScope } from '../hold-scope.js'

holdScope('canary', 3)
