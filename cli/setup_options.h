/* The options of the set-up commands: a part of OPTION_MAP in cli.h. */
#ifndef CLI_SETUP_OPTIONS_H
#define CLI_SETUP_OPTIONS_H

#define SETUP_OPTION_MAP(X)

#endif
