#include "controller/archive/reconciler.h"

const struct reconciler archive_reconciler = {0};
