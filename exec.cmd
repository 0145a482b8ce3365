@rem This file makes "npm start" work on Windows. You never run it yourself.
@rem The script "start" in package.json begins with the shell's exec, so that signals reach the broker and not a shell.
@rem Windows has no exec, and looks for a command of that name in the current folder. So this file must stay in the root.
@%*
