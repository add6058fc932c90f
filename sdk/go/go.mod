module github.com/kristianJW54/GoferBroke/sdk/go

go 1.19
