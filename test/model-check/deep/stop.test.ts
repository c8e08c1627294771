import { holdScope } from '../hold-scope.js'

holdScope('stop', 3)
