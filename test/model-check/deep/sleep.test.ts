import { holdScope } from '../hold-scope.js'

holdScope('sleep', 3)
