import { holdScope } from '../hold-scope.js'

holdScope('slow-stop', 3)
