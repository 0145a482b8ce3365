module gantry/peers/echo

go 1.27
