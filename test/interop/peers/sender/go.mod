module gantry/peers/sender

go 1.27
